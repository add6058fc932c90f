/* SPDX-License-Identifier: Apache-2.0 */
/* exposition.h: writes Prometheus' text format, version 0.0.4.
 *
 * Begin a family, and add all its samples before the next one begins. Numbers are integers or fixed
 * point, because printf formats a double by the process's locale. */
#ifndef GB_TRANSPORT_METRICS_EXPOSITION_H
#define GB_TRANSPORT_METRICS_EXPOSITION_H

#include "monitor/metrics/counts.h"

/* Set `out`, `capacity` and `prefix`, and leave the rest zero. */
typedef struct gb_exposition {
    char *out;
    size_t capacity;
    size_t size;        /* of the whole text; if it exceeds `capacity`, `out` is incomplete */
    const char *prefix; /* of every name */
    const char *name;   /* of the current family */
    bool has_labels;    /* the current sample has begun, with a label */
} gb_exposition;

/* `help` must not contain a backslash or a line feed. */
void gb_expose_family(gb_exposition *text, const char *name, const char *type, const char *help);
/* Adds a label to the next sample. `value` is escaped. */
void gb_expose_label(gb_exposition *text, const char *label, gb_slice value);
/* A sample of `value` divided by 10 to the power of `decimals`, which is at most 18. */
void gb_expose_sample(gb_exposition *text, uint64_t value, unsigned decimals);
void gb_expose_signed(gb_exposition *text, int64_t value);
/* A sample with one constant label. */
void gb_expose_labelled(gb_exposition *text, const char *label, const char *of, uint64_t value);

/* Whole families. */
void gb_expose_counter(gb_exposition *text, const char *name, uint64_t value, const char *help);
void gb_expose_gauge(gb_exposition *text, const char *name, uint64_t value, const char *help);
void gb_expose_histogram(gb_exposition *text, const char *name, const gb_histogram *histogram,
                         const char *help);

#endif
