/* SPDX-License-Identifier: Apache-2.0 */
/* Which ERROR frames the engine keeps for its driver, which makes a problem of them. */
#include "foe.h"

static void say_frame(foe *f, uint8_t type, const char *payload)
{
    gb_test *t = f->t;
    uint8_t header[GB_FRAME_HEADER_SIZE];
    expect_ok(gb_frame_header_encode(type, 0, 0, gb_slice_from_str(payload), header));
    gb_engine_received(f->engine, f->now, f->link, gb_slice_make(header, sizeof header));
    gb_engine_received(f->engine, f->now, f->link, gb_slice_from_str(payload));
    drain(f);
}

static void say_error(foe *f, gb_err code, const char *text)
{
    gb_test *t = f->t;
    const gb_notice notice = {.code = code, .text = gb_slice_from_str(text)};
    expect_ok(gb_notice_encode(&f->out, GB_FRAME_ERROR, 0, &notice));
    say(f);
}

static void say_garbage(foe *f)
{
    gb_engine_received(f->engine, f->now, f->link, gb_slice_from_str("GET / HTTP/1.1\r\n\r\n"));
    drain(f);
}

static gb_protocol_error take(foe *f, gb_error_finder finder, gb_err code)
{
    gb_test *t = f->t;
    gb_protocol_error error = {0};
    gb_protocol_error next;
    expect_true(f->is_closed);
    expect_true(gb_engine_take_protocol_error(f->engine, &error));
    expect_false(gb_engine_take_protocol_error(f->engine, &next));
    expect_str(error.peer, "zebra");
    expect_uint(error.finder, finder);
    expect_err(error.code, code);
    return error;
}

static void expect_none(foe *f)
{
    gb_test *t = f->t;
    gb_protocol_error error;
    expect_true(f->is_closed);
    expect_false(gb_engine_take_protocol_error(f->engine, &error));
}

GB_TEST(protocol_errors, a_malformed_frame_of_a_member_is_kept_with_its_type)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "zebra", 1);
    say_frame(&f, GB_FRAME_SYN, "x");
    gb_protocol_error error = take(&f, GB_FOUND_BY_THIS_NODE, GB_EMALFORMED);
    expect_uint(error.frame_type, GB_FRAME_SYN);
    expect_str(error.text, "malformed digest");

    greet(&f, "zebra", 1);
    say_frame(&f, GB_FRAME_PING, "");
    say_garbage(&f);
    expect_uint(take(&f, GB_FOUND_BY_THIS_NODE, GB_EMAGIC).frame_type, 0);
    foe_close(&f);
}

GB_TEST(protocol_errors, the_complaint_of_a_member_is_kept_as_printable_text)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "zebra", 1);
    say_error(&f, GB_EUNEXPECTED, "bad\n\033[2Jdigest");
    expect_str(take(&f, GB_FOUND_BY_PEER, GB_EUNEXPECTED).text, "bad??[2Jdigest");

    char longest[GB_ERROR_TEXT_MAX + 1] = "";
    memset(longest, 'x', GB_ERROR_TEXT_MAX);
    greet(&f, "zebra", 1);
    say_error(&f, GB_EMALFORMED, longest);
    expect_str(take(&f, GB_FOUND_BY_PEER, GB_EMALFORMED).text, longest);

    greet(&f, "zebra", 1);
    say_frame(&f, GB_FRAME_ERROR, "");
    expect_str(take(&f, GB_FOUND_BY_THIS_NODE, GB_EMALFORMED).text, "malformed ERROR");
    foe_close(&f);
}

GB_TEST(protocol_errors, a_connection_without_a_handshake_is_not_kept)
{
    foe f;
    foe_open(t, &f, NULL);
    accept_link(&f);
    say_garbage(&f);
    expect_none(&f);
    accept_link(&f);
    say_frame(&f, GB_FRAME_HELLO, "x");
    expect_none(&f);
    accept_link(&f);
    say_error(&f, GB_EMALFORMED, "alarm");
    expect_none(&f);
    foe_close(&f);
}

GB_TEST(protocol_errors, the_errors_that_a_correct_member_sends_are_not_kept)
{
    const gb_err codes[] = {GB_ENOMEM, GB_EFULL, GB_EREJECTED_CLUSTER, GB_EREJECTED_GENERATION};
    foe f;
    foe_open(t, &f, NULL);
    for (size_t i = 0; i < sizeof codes / sizeof *codes; i++) {
        greet(&f, "zebra", 1);
        say_error(&f, codes[i], "no");
        expect_none(&f);
    }
    foe_close(&f);
}
