/* SPDX-License-Identifier: Apache-2.0 */
/* The parts of security that need no OpenSSL: key files, token files and identity patterns. */
#include "support/gb_test.h"
#include "transport/tls/identity.h"
#include "transport/tls/secrets.h"

#define HEX "fbff02030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"
#define BASE64 "+/8CAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="
#define TOKEN "0123456789abcdef"

GB_TEST(tls_text, a_key_is_read_in_every_notation)
{
    gb_shared_keys keys;
    expect_ok(gb_shared_keys_parse(gb_slice_from_str("\xEF\xBB\xBF# new\r\n " HEX
                                                     " # hex\r\n\r\n" BASE64 "#old\r"
                                                     "-_8CAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8"),
                                   &keys, NULL));
    expect_uint(keys.count, 3);
    expect_uint(keys.keys[0][0], 0xFB);
    expect_uint(keys.keys[0][31], 0x1F);
    expect_bytes(keys.keys[1], keys.keys[0], GB_SHARED_KEY_SIZE);
    expect_bytes(keys.keys[2], keys.keys[0], GB_SHARED_KEY_SIZE);
}

GB_TEST(tls_text, a_bad_key_file_is_refused_with_the_line_number)
{
    static const char *const texts[] = {
        "#\r\n" HEX "00",     "\n" BASE64 "=",
        HEX "\n" HEX " " HEX, "\n+/8CAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh9=",
        "\n\"" BASE64 "\"",
    };
    gb_shared_keys keys;
    gb_err_info info;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        expect_err(gb_shared_keys_parse(gb_slice_from_str(texts[i]), &keys, &info), GB_ETLS);
        expect_not_null(strstr(info.text, "line 2 "));
    }
    expect_err(gb_shared_keys_parse(gb_slice_from_str("# none\n"), &keys, NULL), GB_ETLS);
    char many[GB_SHARED_KEYS_MAX + 1][sizeof HEX];
    for (size_t i = 0; i <= GB_SHARED_KEYS_MAX; i++) {
        memcpy(many[i], HEX, sizeof HEX);
        many[i][sizeof HEX - 1] = '\n';
    }
    expect_ok(gb_shared_keys_parse(gb_slice_make(many, sizeof many - sizeof HEX), &keys, NULL));
    expect_err(gb_shared_keys_parse(gb_slice_make(many, sizeof many), &keys, NULL), GB_ETLS);
}

GB_TEST(tls_text, only_the_exact_token_gives_its_role)
{
    gb_tokens tokens;
    expect_ok(gb_tokens_parse(
        t->allocator, gb_slice_from_str(TOKEN "w # admin\r\n" TOKEN "#r\tread-only # dashboard"),
        &tokens, NULL));
    expect_int(gb_tokens_check(&tokens, gb_slice_from_str(TOKEN "w")), GB_ACCESS_READ_WRITE);
    expect_int(gb_tokens_check(&tokens, gb_slice_from_str(TOKEN "#r")), GB_ACCESS_READ_ONLY);
    expect_int(gb_tokens_check(&tokens, gb_slice_from_str(TOKEN)), GB_ACCESS_NONE);
    expect_int(gb_tokens_check(&tokens, gb_slice_from_str(TOKEN "W")), GB_ACCESS_NONE);
    expect_int(gb_tokens_check(&tokens, gb_slice_make(TOKEN "w", 18)), GB_ACCESS_NONE);
    expect_int(gb_tokens_check(&tokens, gb_slice_make(NULL, 0)), GB_ACCESS_NONE);
    gb_tokens_deinit(t->allocator, &tokens);
}

GB_TEST(tls_text, an_unclear_token_file_is_refused)
{
    static const char *const texts[] = {
        "",
        "short",
        TOKEN " readonly",
        TOKEN ",read-only",
        TOKEN ":Read-Only",
        TOKEN " read-only extra",
        TOKEN "\xC3\xA9",
        TOKEN "\n" TOKEN " read-only",
    };
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        gb_tokens tokens;
        gb_err_info info;
        expect_err(gb_tokens_parse(t->allocator, gb_slice_from_str(texts[i]), &tokens, &info),
                   GB_ETLS);
        expect_null(strstr(info.text, TOKEN));
    }
}

GB_TEST(tls_text, a_node_name_matches_only_in_its_place)
{
    static const struct {
        const char *pattern, *node, *name;
        bool matches;
    } cases[] = {
        {"{name}.{cluster}.svc", "a", "A.Test.SVC", true},
        {"{name}.svc", "b", "a.svc", false},
        {"{name}.svc", "a.other", "a.other.svc", false},
        {"{name}.svc", NULL, "a.other.svc", false},
        {"{name}.svc", NULL, ".svc", false},
        {"{name}.svc", "", ".svc", false},
        {"{name}.svc", "a", "*.svc", true},
        {"{name}.svc", "a.b", "*.svc", false},
        {"{name}.pods.svc", "a", "*.svc", false},
        {"{name}.svc", "ab", "a*.svc", false},
        {"{name}", "a.example.org", "a.example.org", true},
        {"{name}", "a.example.org", "*.example.org", true},
        {"{name}", "a.b.example.org", "*.example.org", false},
        {"{name}", NULL, "*.example.org", true},
        {"*.svc", "a", "*.svc", true},
        {"*.svc", "a", "a.svc", false},
        {"gossip.svc", "a b", "gossip.svc", true},
        {"spiffe://org/{cluster}/{name}", "a.b", "spiffe://org/test/a.b", true},
        {"spiffe://org/{name}", "a", "spiffe://org/A", false},
        {"spiffe://org/{name}", "a/b", "spiffe://org/a/b", false},
        {"spiffe://org/{name}", NULL, "spiffe://org/a/b", false},
        {"spiffe://org/{name}", "a/b", "spiffe://org/a%2Fb", true},
        {"spiffe://org/{name}", "a%2Fb", "spiffe://org/a%2Fb", false},
        {"spiffe://{name}.org/x", "a.b", "spiffe://a.b.org/x", false},
    };
    gb_slice cluster = gb_slice_from_str("test");
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        gb_slice node = gb_slice_from_str(cases[i].node);
        gb_claim claim = {.cluster = &cluster, .name = cases[i].node != NULL ? &node : NULL};
        gb_name_kind kind = strchr(cases[i].name, ':') != NULL ? GB_NAME_URI : GB_NAME_DNS;
        expect_ok(gb_identity_validate(cases[i].pattern, NULL));
        if (gb_identity_matches(cases[i].pattern, claim, kind, gb_slice_from_str(cases[i].name)) !=
            cases[i].matches) {
            gb_test_fail(t, __FILE__, __LINE__, "case %zu: %s", i, cases[i].name);
        }
    }
    gb_claim any = {0};
    expect_false(gb_identity_matches("a.svc", any, GB_NAME_DNS, gb_slice_make("a.svc\0.x", 8)));
    expect_false(gb_identity_matches("a.svc", any, GB_NAME_URI, gb_slice_from_str("a.svc")));
}

GB_TEST(tls_text, tokens_work_with_and_without_tls)
{
    gb_security_options options = {.size = sizeof options,
                                   .client_tokens = {.bytes = gb_slice_from_str(TOKEN)}};
    gb_security *security = NULL;
    expect_ok(gb_security_open_client(t->allocator, &options, &security, NULL));
    expect_uint(gb_security_get_policy(security)->mode, GB_TLS_MODE_OFF);
    expect_int(gb_security_check_token(security, gb_security_first_token(security)),
               GB_ACCESS_READ_WRITE);
    gb_security_release(security);
    options.cluster_keys.bytes = gb_slice_from_str(HEX);
    expect_err(gb_security_check(&options, NULL, NULL, NULL, NULL),
               gb_tls_is_available() ? GB_OK : GB_ETLS);
}
