/* SPDX-License-Identifier: Apache-2.0 */
/* The messages inside MESSAGE frames. */
#include "codec/calls.h"

#include "fuzz/codec_walk.h"
#include "unit/codec/samples.h"

#define HEAD "\0\0\0\0\0\0\0\7\2\1" /* instance 7, number 2, attempt 1 */
#define BYTES(text) gb_slice_make(text, sizeof(text) - 1)

/* A query "t" of "a" with the payload "hi". Its route: "b" relays to "c", which is target 0. */
#define CALL "\1" HEAD "\2\x64\1a\3\1t\1x\0\x0a\1b\4\0\5\1c\5\1\0hi"

GB_TEST(calls, each_message_is_decoded)
{
    gb_call_message m;
    expect_ok(gb_call_message_decode(BYTES(CALL), &m));
    expect_uint(m.instance, 7);
    expect_uint(m.number, 2);
    expect_uint(m.kind, GB_WIRE_QUERY);
    expect_uint(m.timeout_us, 100);
    expect_slice(m.caller, S("a"));
    expect_slice(m.topic, S("t"));
    expect_slice(m.context, S("x"));
    expect_slice(m.tail, S("hi"));
    gb_reader reader;
    gb_route_node node;
    gb_reader_init(&reader, m.route);
    gb_route_node_read(&reader, &node);
    expect_uint(node.target, GB_ROUTE_NO_TARGET);
    gb_reader_init(&reader, node.children);
    gb_route_node_read(&reader, &node);
    expect_slice(node.name, S("c"));
    expect_uint(node.target, 0);

    expect_ok(gb_call_message_decode(BYTES("\2" HEAD "\1\3\1\2no\4\x7f\0"), &m));
    expect_true(m.is_last);
    gb_answer_entry entry;
    gb_reader_init(&reader, m.tail);
    gb_answer_entry_read(&reader, &entry);
    expect_err(entry.code, GB_EHANDLER);
    expect_slice(entry.payload, S("no"));
    gb_answer_entry_read(&reader, &entry);
    expect_err(entry.code, GB_EANSWER_LOST); /* an outcome of a later release */

    expect_ok(gb_call_message_decode(BYTES("\3" HEAD "\1b\1c"), &m));
    expect_slice(m.child, S("c"));
    expect_ok(gb_call_message_decode(BYTES("\4" HEAD), &m));
}

/* A batch of "a" for "b", after a gap of 9 events. */
#define BATCH_HEAD "\1" HEAD "\3\x64\1a\3\5batch\0\2\5\1b\4\1\0\x09"
#define BATCH_ENTRY "\5\1t\1x\2hi"

GB_TEST(calls, a_batch_is_checked_whole)
{
    const gb_batch_entry entry = {5, S("t"), S("x"), S("hi")};
    uint8_t bytes[sizeof BATCH_ENTRY - 1];
    gb_writer writer;
    gb_writer_init(&writer, bytes, sizeof bytes);
    gb_batch_entry_write(&writer, &entry);
    expect_uint(gb_batch_entry_size(&entry), sizeof bytes);
    expect_slice(gb_writer_slice_of(&writer), BYTES(BATCH_ENTRY));

    gb_call_message m;
    expect_ok(gb_call_message_decode(BYTES(BATCH_HEAD BATCH_ENTRY "\6\1u\0\0"), &m));
    expect_uint(m.version, GB_EVENT_FORM_BATCH);
    expect_err(gb_call_message_decode(BYTES(BATCH_HEAD BATCH_ENTRY "\6\1u\0\1"), &m),
               GB_EMALFORMED);
    expect_err(gb_call_message_decode(BYTES(BATCH_HEAD "\6\0\0\0"), &m), GB_EMALFORMED);
    expect_err(gb_call_message_decode(BYTES(BATCH_HEAD "\0\1u\0\0"), &m), GB_EMALFORMED);

    static uint8_t many[sizeof BATCH_HEAD + (GB_BATCH_ENTRIES_MAX + 1) * sizeof bytes];
    gb_writer_init(&writer, many, sizeof many);
    gb_writer_bytes(&writer, BYTES(BATCH_HEAD));
    for (uint32_t i = 0; i < GB_BATCH_ENTRIES_MAX; i++) {
        gb_batch_entry_write(&writer, &entry);
    }
    expect_ok(gb_call_message_decode(gb_writer_slice_of(&writer), &m));
    gb_batch_entry_write(&writer, &entry);
    expect_err(gb_call_message_decode(gb_writer_slice_of(&writer), &m), GB_EMALFORMED);
}

GB_TEST(calls, malformed_messages_are_refused)
{
    gb_call_message m;
    gb_slice call = BYTES(CALL);
    for (size_t size = 0; size < call.len - strlen("hi"); size++) {
        expect_err(gb_call_message_decode(gb_slice_make(call.base, size), &m), GB_EMALFORMED);
    }
    expect_err(gb_call_message_decode(BYTES("\5" HEAD), &m), GB_EMALFORMED);
    expect_err(gb_call_message_decode(BYTES("\4" HEAD "x"), &m), GB_EMALFORMED);
    expect_err(gb_call_message_decode(BYTES("\2" HEAD "\1\3\1\2n"), &m), GB_EMALFORMED);
}

GB_TEST(calls, an_accepted_message_is_written_back_unchanged)
{
    expect_ok(walk_check(WALK_CALL_MESSAGE, BYTES(CALL)));
    for (int round = 0; round < 5000; round++) {
        uint8_t bytes[sizeof CALL - 1];
        memcpy(bytes, CALL, sizeof bytes);
        bytes[gb_rng_u64(&t->rng) % sizeof bytes] = (uint8_t)(gb_rng_u64(&t->rng) % 12);
        gb_err err = walk_check(WALK_CALL_MESSAGE, gb_slice_make(bytes, sizeof bytes));
        expect_true(err == GB_OK || err == GB_EMALFORMED);
    }
}
