/* SPDX-License-Identifier: Apache-2.0 */
/* exposition.c: writes Prometheus' text format, version 0.0.4. */
#include "monitor/metrics/exposition.h"

static void put_char(gb_exposition *text, char c)
{
    if (text->size < text->capacity) {
        text->out[text->size] = c;
    }
    text->size++;
}

static void put(gb_exposition *text, const char *string)
{
    for (; *string != '\0'; string++) {
        put_char(text, *string);
    }
}

static void put_name(gb_exposition *text, const char *suffix)
{
    put(text, text->prefix);
    put(text, text->name);
    put(text, suffix);
}

static void put_number(gb_exposition *text, uint64_t value, unsigned decimals)
{
    while (decimals > 0 && value % 10 == 0) {
        value /= 10;
        decimals--;
    }
    char digits[20];
    unsigned count = 0;
    do {
        digits[count++] = (char)('0' + value % 10);
        value /= 10;
    } while (value > 0 || count <= decimals);
    while (count > 0) {
        put(text, count == decimals ? "." : "");
        put_char(text, digits[--count]);
    }
}

void gb_expose_family(gb_exposition *text, const char *name, const char *type, const char *help)
{
    text->name = name;
    put(text, "# HELP ");
    put_name(text, " ");
    put(text, help);
    put(text, "\n# TYPE ");
    put_name(text, " ");
    put(text, type);
    put(text, "\n");
}

void gb_expose_label(gb_exposition *text, const char *label, gb_slice value)
{
    if (text->has_labels) {
        put(text, ",");
    } else {
        put_name(text, "{");
    }
    text->has_labels = true;
    put(text, label);
    put(text, "=\"");
    for (size_t i = 0; i < value.len; i++) {
        char c = (char)value.base[i];
        if (c == '\n') {
            put(text, "\\n");
        } else {
            put(text, c == '\\' || c == '"' ? "\\" : "");
            put_char(text, c);
        }
    }
    put(text, "\"");
}

static void begin_value(gb_exposition *text)
{
    if (text->has_labels) {
        put(text, "} ");
    } else {
        put_name(text, " ");
    }
    text->has_labels = false;
}

void gb_expose_sample(gb_exposition *text, uint64_t value, unsigned decimals)
{
    begin_value(text);
    put_number(text, value, decimals);
    put(text, "\n");
}

void gb_expose_signed(gb_exposition *text, int64_t value)
{
    begin_value(text);
    put(text, value < 0 ? "-" : "");
    put_number(text, value < 0 ? 0 - (uint64_t)value : (uint64_t)value, 0);
    put(text, "\n");
}

void gb_expose_labelled(gb_exposition *text, const char *label, const char *of, uint64_t value)
{
    gb_expose_label(text, label, gb_slice_from_str(of));
    gb_expose_sample(text, value, 0);
}

void gb_expose_counter(gb_exposition *text, const char *name, uint64_t value, const char *help)
{
    gb_expose_family(text, name, "counter", help);
    gb_expose_sample(text, value, 0);
}

void gb_expose_gauge(gb_exposition *text, const char *name, uint64_t value, const char *help)
{
    gb_expose_family(text, name, "gauge", help);
    gb_expose_sample(text, value, 0);
}

void gb_expose_histogram(gb_exposition *text, const char *name, const gb_histogram *histogram,
                         const char *help)
{
    gb_expose_family(text, name, "histogram", help);
    uint64_t total = 0;
    for (size_t i = 0; i < GB_BUCKET_COUNT; i++) {
        total += histogram->counts[i];
        put_name(text, "_bucket{le=\"");
        put(text, gb_histogram_bucket(i).label);
        put(text, "\"} ");
        put_number(text, total, 0);
        put(text, "\n");
    }
    put_name(text, "_sum ");
    put_number(text, histogram->sum_us, 6);
    put(text, "\n");
    put_name(text, "_count ");
    put_number(text, total, 0);
    put(text, "\n");
}
