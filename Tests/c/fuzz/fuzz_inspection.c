/* SPDX-License-Identifier: Apache-2.0 */
/* The JSON of gofer.inspect: an accepted question has valid, sorted names, and any
 * bytes that the writer gets become a string that the reader accepts.
 *
 * Input: the payload. */
#include <stdlib.h>

#include "platform/alloc.h"
#include "platform/assert.h"
#include "platform/utf8.h"
#include "monitor/inspect/json_reader.h"
#include "monitor/inspect/json_writer.h"
#include "monitor/inspect/question.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_question(gb_slice text)
{
    gb_question question;
    gb_err err = gb_question_decode(gb_allocator_default(), text, &question);
    GB_ASSERT(err == GB_OK || (err == GB_EMALFORMED && question.expected == NULL));
    GB_ASSERT(err != GB_OK || gb_utf8_is_valid(gb_question_mark(&question)));
    for (size_t i = 0; err == GB_OK && i < question.expected_count; i++) {
        const gb_expected *member = &question.expected[i];
        GB_ASSERT(gb_name_validate(member->name) == GB_OK);
        GB_ASSERT(gb_question_find(&question, member->name) == member);
    }
    gb_free(gb_allocator_default(), question.expected);
    uint64_t age_us;
    (void)gb_question_decode_age(text, &age_us);
}

static void check_round_trip(gb_slice text)
{
    gb_json_writer w = {.allocator = gb_allocator_default()};
    gb_json_put_slice(&w, NULL, text);
    if (w.err == GB_OK) {
        uint8_t *decoded = malloc(w.size);
        GB_ASSERT(decoded != NULL);
        gb_json_reader r = gb_json_read(gb_slice_make(w.bytes, w.size));
        gb_slice again = gb_json_get_string(&r, decoded, w.size);
        GB_ASSERT(gb_json_finish(&r) && gb_slice_equal(again, text) == gb_utf8_is_valid(text));
        free(decoded);
    }
    gb_free(w.allocator, w.bytes);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    check_question(gb_slice_make(data, size));
    check_round_trip(gb_slice_make(data, size));
    return 0;
}
