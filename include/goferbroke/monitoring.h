/* SPDX-License-Identifier: Apache-2.0 */
/* monitoring.h: a node's problems and metrics, which are the same in every language. Any thread may
 * call these functions. */
#ifndef GOFERBROKE_MONITORING_H
#define GOFERBROKE_MONITORING_H

#include <goferbroke/node.h>

#ifdef __cplusplus
extern "C" {
#endif

enum {
    GB_SEVERITY_WARNING = 1,
    GB_SEVERITY_ERROR = 2, /* data or the node's membership is at risk */
};

/* A lasting condition that an operator should fix. Texts are UTF-8. Its summary, as `gofer doctor`
 * shows it, is "MESSAGE (DETAIL)". The library allocates it, so it may grow at the end. */
typedef struct gb_problem {
    gb_slice code;     /* stable, such as "data_directory_full"; PROBLEM-CODES.md has all */
    gb_slice message;  /* what is wrong; constant, so it suits a log message */
    gb_slice detail;   /* this case's values */
    gb_slice advice;   /* what to do */
    int64_t since_ms;  /* when the condition began, in milliseconds since 1970 */
    uint32_t severity; /* GB_SEVERITY_… */
    gb_slice member;   /* of a problem between this node and one member: its name; else empty */
} gb_problem;

/* Calls `visit` on the caller's thread for each current problem, oldest first, until it returns
 * false. `problem` is lent for the call. A healthy node has none, and a code occurs at most 8
 * times. GB_EVENT_PROBLEM reports each beginning and end. It does not wait for the loop.
 * Errors: GB_ENOMEM (none was visited). */
GB_EXTERN gb_err gb_node_problems(gb_node *node,
                                  bool (*visit)(void *user, const gb_problem *problem), void *user);

/* The Content-Type of an HTTP response with the text of gb_node_metrics. */
#define GB_METRICS_CONTENT_TYPE "text/plain; version=0.0.4; charset=utf-8"
/* A flag of gb_node_metrics: also write the standard process_… metrics. Leave it out if the
 * application's own Prometheus client exports them. */
#define GB_METRICS_PROCESS 0x01u

/* Writes the metrics of docs/reference/METRICS.md to `out` in Prometheus' text format, without a
 * NUL, and sets `*size` to their length in bytes. 32 KiB are usually enough. It waits at most a
 * second in all for the loop and the disk, and then reports what it has. Errors: GB_ETOOBIG
 * (`*size` is the capacity that this call needed; retry with some more), GB_EINVAL (`flags`),
 * GB_ENOMEM. */
GB_EXTERN gb_err gb_node_metrics(gb_node *node, uint32_t flags, char *out, size_t capacity,
                                 size_t *size);

#ifdef __cplusplus
}
#endif

#endif
