/* SPDX-License-Identifier: Apache-2.0 */
/* member.c: the C member of test_sdks.py, which describes what it does. */
#include <goferbroke/config.h>
#include <goferbroke/values.h>

#include <float.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

static const struct {
    const char *key;
    gb_value_type type;
    int64_t low;
    uint64_t high;
} integers[] = {
    {"int", GB_VALUE_INT, INT64_MIN, INT64_MAX},
    {"int8", GB_VALUE_INT8, INT8_MIN, INT8_MAX},
    {"int16", GB_VALUE_INT16, INT16_MIN, INT16_MAX},
    {"int32", GB_VALUE_INT32, INT32_MIN, INT32_MAX},
    {"int64", GB_VALUE_INT64, INT64_MIN, INT64_MAX},
    {"uint8", GB_VALUE_UINT8, 0, UINT8_MAX},
    {"uint16", GB_VALUE_UINT16, 0, UINT16_MAX},
    {"uint32", GB_VALUE_UINT32, 0, UINT32_MAX},
    {"uint64", GB_VALUE_UINT64, 0, UINT64_MAX},
};
#define INTEGER_COUNT (sizeof integers / sizeof integers[0])

typedef struct report {
    char text[2048];
    size_t size;
} report;

static void must(gb_err err)
{
    if (err != GB_OK) {
        (void)fprintf(stderr, "%s\n", gb_strerror(err));
        exit(1);
    }
}

__attribute__((format(printf, 2, 3))) static void add(report *out, const char *format, ...)
{
    size_t room = sizeof out->text - out->size;
    va_list arguments;
    va_start(arguments, format);
    int size = vsnprintf(out->text + out->size, room, format, arguments);
    va_end(arguments);
    must(size >= 0 && (size_t)size < room ? GB_OK : GB_ETOOBIG);
    out->size += (size_t)size;
}

static void add_hex(report *out, const char *group, const char *key, const char *bytes, size_t size)
{
    add(out, "%s %s ", group, key);
    for (size_t i = 0; i < size; i++) {
        add(out, "%02x", (unsigned char)bytes[i]);
    }
    add(out, "\n");
}

static void publish(gb_node *node, const char *name)
{
    for (size_t i = 0; i < INTEGER_COUNT; i++) {
        const char *key = integers[i].key;
        must(gb_node_set_int(node, "low", key, integers[i].type, integers[i].low, 0));
        must(gb_node_set_uint(node, "high", key, integers[i].type, integers[i].high, 0));
    }
    report text = {0};
    add(&text, "%s é🐹", name);
    must(gb_node_set_string(node, "low", "string", "", 0));
    must(gb_node_set_string(node, "high", "string", text.text, 0));
    must(gb_node_set_bytes(node, "low", "bytes", "", 0, 0));
    must(gb_node_set_bytes(node, "high", "bytes", "\x00\xff\x80\x00", 4, 0));
    must(gb_node_set_double(node, "low", "float64", -DBL_TRUE_MIN, 0));
    must(gb_node_set_double(node, "high", "float64", DBL_MAX, 0));
    must(gb_node_set_bool(node, "low", "bool", false, 0));
    must(gb_node_set_bool(node, "high", "bool", true, 0));
}

/* A value that cannot be read has no line. */
static void read_group(gb_node *node, const char *member, const char *group, report *out)
{
    for (size_t i = 0; i < INTEGER_COUNT; i++) {
        const char *key = integers[i].key;
        int64_t with_sign;
        uint64_t without_sign;
        if (integers[i].low < 0 && gb_node_get_int(node, member, group, key, &with_sign) == GB_OK) {
            add(out, "%s %s %" PRId64 "\n", group, key, with_sign);
        }
        if (integers[i].low == 0 &&
            gb_node_get_uint(node, member, group, key, &without_sign) == GB_OK) {
            add(out, "%s %s %" PRIu64 "\n", group, key, without_sign);
        }
    }
    char bytes[64];
    size_t size;
    if (gb_node_get_string(node, member, group, "string", bytes, sizeof bytes, &size) == GB_OK) {
        add_hex(out, group, "string", bytes, size);
    }
    if (gb_node_get_bytes(node, member, group, "bytes", bytes, sizeof bytes, &size) == GB_OK) {
        add_hex(out, group, "bytes", bytes, size);
    }
    double number;
    if (gb_node_get_double(node, member, group, "float64", &number) == GB_OK) {
        add(out, "%s float64 %.17g\n", group, number);
    }
    bool flag;
    if (gb_node_get_bool(node, member, group, "bool", &flag) == GB_OK) {
        add(out, "%s bool %s\n", group, flag ? "true" : "false");
    }
}

static void answer(gb_node *node, const gb_event *call)
{
    report member = {0};
    report values = {0};
    add(&member, "%.*s", (int)call->payload.len, (const char *)call->payload.base);
    read_group(node, member.text, "low", &values);
    read_group(node, member.text, "high", &values);
    must(gb_node_answer(node, call->call, GB_OK, gb_slice_make(values.text, values.size)));
}

int main(int argc, char **argv)
{
    static const char *const keys[] = {"Name", "Seeds", "TLS.CAFile", "TLS.CertFile",
                                       "TLS.KeyFile"};
    must(argc == 6 ? GB_OK : GB_EINVAL);
    gb_config *config = gb_config_new();
    /* gb_node_start reports the errors of these calls. */
    for (int i = 1; i < argc; i++) {
        (void)gb_config_set(config, keys[i - 1], argv[i], NULL);
    }
    (void)gb_config_set(config, "ClusterName", "test", NULL);
    (void)gb_config_set(config, "Host", "127.0.0.1", NULL);
    (void)gb_config_set(config, "Port", "0", NULL);
    gb_node *node;
    gb_err_info info;
    gb_err err = gb_node_start(config, &node, &info);
    gb_config_free(config);
    if (err != GB_OK) {
        (void)fprintf(stderr, "%s\n", info.text);
        return 1;
    }
    publish(node, argv[1]);
    must(gb_node_serve(node, gb_slice_from_str("read"), true));
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    (void)puts("ready");
    for (;;) {
        const gb_event *event;
        if (gb_node_event_wait(node, -1, &event) != GB_OK) {
            continue;
        }
        if (event->kind == GB_EVENT_CALL) {
            answer(node, event);
        } else if (event->kind == GB_EVENT_MEMBER && event->status == GB_STATUS_DEAD) {
            (void)printf("dead %.*s\n", (int)event->name.len, (const char *)event->name.base);
        }
        gb_event_release(node, event);
    }
}
