/* SPDX-License-Identifier: Apache-2.0 */
/* test_inspect_json.c: the JSON writer, and the decoder of the questions of gofer.inspect. */
#include "support/gb_test.h"

#include "platform/alloc.h"
#include "monitor/inspect/json_reader.h"
#include "monitor/inspect/json_writer.h"
#include "monitor/inspect/question.h"

#define S(text) gb_slice_from_str(text)

static void expect_written(gb_test *t, gb_json_writer *w, const char *text)
{
    expect_ok(w->err);
    expect_slice(gb_slice_make(w->bytes, w->size), S(text));
    gb_free(w->allocator, w->bytes);
}

GB_TEST(inspect_json, any_bytes_become_valid_text)
{
    gb_json_writer w = {.allocator = gb_allocator_default()};
    gb_json_open(&w, NULL, '{');
    gb_json_put_key(&w, S("a\"b"));
    gb_json_put_text(&w, NULL, "\\\n\xC3\xA9\xFF\xE2\x82");
    gb_json_open(&w, "list", '[');
    gb_json_put_uint(&w, NULL, UINT64_MAX);
    gb_json_put_millionths(&w, NULL, 1000050);
    gb_json_close(&w, ']');
    gb_json_close(&w, '}');
    expect_written(t, &w,
                   "{\"a\\\"b\":\"\\\\\\u000a\xC3\xA9\xEF\xBF\xBD\xEF\xBF\xBD\xEF\xBF\xBD\","
                   "\"list\":[18446744073709551615,1.000050]}");
}

GB_TEST(inspect_json, times_are_rfc_3339)
{
    gb_json_writer w = {.allocator = gb_allocator_default()};
    const int64_t times[] = {0, -1, INT64_C(1709210096789), INT64_MIN, INT64_MAX};
    for (size_t i = 0; i < sizeof times / sizeof times[0]; i++) {
        gb_json_put_time(&w, NULL, times[i]);
    }
    expect_written(t, &w,
                   "\"1970-01-01T00:00:00.000Z\",\"1969-12-31T23:59:59.999Z\","
                   "\"2024-02-29T12:34:56.789Z\",\"0001-01-01T00:00:00.000Z\","
                   "\"9999-12-31T23:59:59.999Z\"");
}

GB_TEST(inspect_json, the_writer_stops_at_its_limit)
{
    gb_json_writer w = {.allocator = gb_allocator_default()};
    for (size_t i = 0; i <= GB_JSON_SIZE_MAX / 20; i++) {
        gb_json_put_uint(&w, NULL, UINT64_MAX);
    }
    expect_err(w.err, GB_ETOOBIG);
    expect_true(w.size <= GB_JSON_SIZE_MAX);
    gb_free(w.allocator, w.bytes);
}

static gb_err decode(const char *text, gb_question *question)
{
    return gb_question_decode(gb_allocator_default(), S(text), question);
}

GB_TEST(inspect_json, questions_may_have_escapes_nulls_and_unknown_fields)
{
    gb_question question;
    expect_ok(
        decode(" { \"trace\" : null, \"a_field_of_a_later_release\": [{\"x\":-1.5e3},[],\"\"] }\n",
               &question));
    expect_uint(question.kind, GB_QUESTION_REPORT);
    expect_ok(decode("{\"time\":\"\\u00e9\\ud83d\\udc39\\/\",\"trace\":\"other\"}", &question));
    expect_uint(question.kind, GB_QUESTION_TIME);
    expect_slice(gb_question_mark(&question), S("\xC3\xA9\xF0\x9F\x90\xB9/"));

    expect_ok(decode("{\"expected\":[{\"name\":\"b\\\"\"},{\"name\":\"b\\\"\"},{\"name\":\"a\","
                     "\"version\":{\"config\":0,\"generation\":18446744073709551615,\"user\":2}}]}",
                     &question));
    expect_uint(question.kind, GB_QUESTION_CHECK);
    expect_uint(question.expected_count, 2);
    expect_true(question.expected[0].has_reported);
    expect_uint(question.expected[0].version.generation, UINT64_MAX);
    expect_uint(question.expected[0].version.user, 2);
    expect_ptr(gb_question_find(&question, S("b\"")), &question.expected[1]);
    expect_false(question.expected[1].has_reported);
    gb_free(gb_allocator_default(), question.expected);
}

GB_TEST(inspect_json, a_greater_kind_discards_the_members)
{
    gb_question question;
    expect_ok(decode("{\"expected\":[{\"name\":\"a\"}],\"time\":\"x\xC3\xA9y\"}", &question));
    expect_slice(gb_question_mark(&question), S("x\xC3\xA9y"));
    expect_true(question.expected == NULL);
    expect_uint(question.expected_count, 0);
}

GB_TEST(inspect_json, invalid_questions_are_refused)
{
    static const char *const texts[] = {
        "",
        "[]",
        "{",
        "{}x",
        "{,}",
        "{\"a\xC3\":1}",
        "{\"a\":\xC3\xA9}",
        "{\"expected\":[{\"name\":\"a\"},{\"name\":\"b",
        "{\"a\":1,}",
        "{\"a\":[1,]}",
        "{\"a\":[1}}",
        "{\"a\":01}",
        "{\"a\":1 \"b\":2}",
        "{\"a\":\"\xFF\"}",
        "{\"a\":\"\n\"}",
        "{\"a\":\"\\ud83d\"}",
        "{\"a\":\"\\x\"}",
        "{\"trace\":1}",
        "{\"trace\":\"01234567890123456789012345678901234567890123456789012345678901234\"}",
        "{\"expected\":[{}]}",
        "{\"expected\":[{\"name\":\"a\\n\"}]}",
        "{\"expected\":[{\"name\":\"a\",\"version\":{\"user\":18446744073709551616}}]}",
        "{\"expected\":[{\"name\":\"a\",\"version\":{\"user\":1.5}}]}",
    };
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        gb_question question;
        expect_err(decode(texts[i], &question), GB_EMALFORMED);
        expect_true(question.expected == NULL);
    }
}

GB_TEST(inspect_json, nesting_is_limited)
{
    for (size_t depth = GB_JSON_DEPTH_MAX; depth <= GB_JSON_DEPTH_MAX + 1; depth++) {
        char text[2 * (GB_JSON_DEPTH_MAX + 1)];
        memset(text, '[', depth);
        memset(text + depth, ']', depth);
        gb_json_reader r = gb_json_read(gb_slice_make(text, 2 * depth));
        gb_json_skip(&r);
        expect_true(gb_json_finish(&r) == (depth == GB_JSON_DEPTH_MAX));
    }
}
