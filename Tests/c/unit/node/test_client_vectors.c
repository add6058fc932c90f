/* SPDX-License-Identifier: Apache-2.0 */
/* The token files and addresses of Tests/Vectors/clients.json, which all clients share. */
#include "support/gb_test.h"

#include "client/socket.h"
#include "net/address.h"
#include "platform/alloc.h"
#include "tls/secrets.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define FIELD_SIZE 256
#define TIMEOUT_US UINT64_C(60000000)

/* Decodes the escape after a backslash into UTF-8. Returns its last character. */
static const char *unescape(const char *at, char **out)
{
    if (*at != 'u') {
        *(*out)++ = (char)(*at == 'n' ? '\n' : *at == 'r' ? '\r' : *at == 't' ? '\t' : *at);
        return at;
    }
    char digits[5] = "";
    memcpy(digits, at + 1, 4);
    unsigned long code = strtoul(digits, NULL, 16);
    if (code >= 0x800) {
        *(*out)++ = (char)(0xE0 | code >> 12);
        *(*out)++ = (char)(0x80 | (code >> 6 & 0x3F));
    } else if (code >= 0x80) {
        *(*out)++ = (char)(0xC0 | code >> 6);
    }
    *(*out)++ = (char)(code < 0x80 ? code : 0x80 | (code & 0x3F));
    return at + 4;
}

/* Reads a field of a row. A null becomes "refused". Returns false if the row has no such field. */
static bool read_field(gb_test *t, const char *row, const char *name, char out[FIELD_SIZE])
{
    (void)snprintf(out, FIELD_SIZE, "\"%s\": ", name);
    const char *at = strstr(row, out);
    if (at == NULL) {
        return false;
    }
    at += strlen(out);
    if (*at != '"') {
        (void)snprintf(out, FIELD_SIZE, "refused");
        return true;
    }
    expect_true(strlen(at) < FIELD_SIZE);
    for (at++; *at != '"'; at++) {
        if (*at == '\\') {
            at = unescape(at + 1, &out);
        } else {
            *out++ = *at;
        }
    }
    *out = 0;
    return true;
}

typedef void judge_fn(gb_test *t, const char *input, char out[FIELD_SIZE]);

/* For each row with the field `input`, `judge` must give the field `result`. */
static void check_rows(gb_test *t, const char *input, const char *result, judge_fn *judge)
{
    size_t len;
    size_t count = 0;
    char *text = (char *)gb_test_vector(t, "clients.json", &len);
    for (char *row = strtok(text, "\n"); row != NULL; row = strtok(NULL, "\n")) {
        char given[FIELD_SIZE];
        char expected[FIELD_SIZE];
        char found[FIELD_SIZE];
        if (!read_field(t, row, input, given)) {
            continue;
        }
        expect_true(read_field(t, row, result, expected));
        judge(t, given, found);
        /* C does not search for a node by its name. */
        if (strcmp(found, strcmp(expected, "name") == 0 ? "refused" : expected) != 0) {
            gb_test_fail(t, __FILE__, __LINE__, "got \"%s\" for %s", found, row);
        }
        count++;
    }
    expect_true(count > 0);
    gb_free(t->allocator, text);
}

static void first_token(gb_test *t, const char *text, char out[FIELD_SIZE])
{
    gb_tokens tokens;
    gb_slice file = gb_slice_from_str(text);
    if (gb_tokens_parse(t->allocator, file, GB_TOKENS_OF_CLIENT, &tokens, NULL) != GB_OK) {
        (void)snprintf(out, FIELD_SIZE, "refused");
        return;
    }
    const gb_token *token = &tokens.items[0];
    (void)snprintf(out, FIELD_SIZE, "%.*s", (int)token->len, (const char *)token->bytes);
    gb_tokens_deinit(t->allocator, &tokens);
}

/* What the client takes the address for, judged by its attempt to connect. */
static void kind_of(gb_test *t, const char *pattern, char out[FIELD_SIZE])
{
    int listener;
    struct sockaddr_storage bound;
    gb_err_info info;
    expect_ok(gb_listen_tcp("127.0.0.1", 0, &listener, &bound, &info));
    char host[64];
    uint16_t port;
    gb_sockaddr_host(&bound, host, sizeof host, &port);

    const char *mark = strstr(pattern, "PORT");
    char with_port[FIELD_SIZE];
    if (mark != NULL) {
        (void)snprintf(with_port, sizeof with_port, "%.*s%u%s", (int)(mark - pattern), pattern,
                       (unsigned)port, mark + strlen("PORT"));
    }
    int fd;
    const char *address = mark != NULL ? with_port : pattern;
    gb_err err = gb_socket_connect(address, gb_deadline_after(TIMEOUT_US), &fd, &info);
    if (err == GB_OK) {
        (void)close(fd);
    }
    (void)close(listener);
    const char *kind = err == GB_ENOTFOUND ? "path" : "tcp";
    (void)snprintf(out, FIELD_SIZE, "%s", err == GB_EINVAL ? "refused" : kind);
}

GB_TEST(client_vectors, token_files_give_the_listed_token)
{
    check_rows(t, "text", "token", first_token);
}

GB_TEST(client_vectors, addresses_have_the_listed_kind)
{
    check_rows(t, "address", "kind", kind_of);
}
