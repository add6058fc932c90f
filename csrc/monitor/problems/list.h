/* SPDX-License-Identifier: Apache-2.0 */
/* list.h: decides when a problem begins and ends, and remembers what the log has yet to get.
 *
 * It reads no clock and takes no lock. A condition is identified by its code and a subject, which
 * distinguishes several problems with the same code. An empty list holds no memory. */
#ifndef GB_TRANSPORT_PROBLEMS_LIST_H
#define GB_TRANSPORT_PROBLEMS_LIST_H

#include "monitor/problems/kinds.h"

/* For each code, so that a flood of one kind cannot hide another kind. */
#define GB_PROBLEM_SUBJECTS_MAX 8
/* Conditions with codes that the library does not define. */
#define GB_PROBLEM_FOREIGN_MAX 64
/* Beyond this many, a problem that ends before its beginning was announced is forgotten. */
#define GB_PROBLEM_ENDED_MAX 64
/* Longer texts are cut. */
#define GB_PROBLEM_TEXT_MAX 4096

typedef struct gb_moment {
    gb_time_us now;
    int64_t wall_ms; /* since 1970 */
} gb_moment;

typedef struct gb_problem_list {
    const gb_allocator *allocator;
    struct gb_condition *first; /* in the order of their first observation */
} gb_problem_list;

/* An immutable copy of the current problems, in one allocation. */
typedef struct gb_problem_snapshot {
    size_t count;
    gb_problem problems[];
} gb_problem_snapshot;

/* Returns false if it cannot take the announcement now. `problem` is lent for the call. */
typedef bool gb_problem_announcer(void *user, const gb_problem *problem, bool has_ended);

void gb_problem_list_deinit(gb_problem_list *list);

/* Records that a condition holds, and copies the texts. A NULL `detail` resolves it instead. A
 * condition beyond the limits is ignored. Returns false if there was no memory. */
bool gb_problem_list_update(gb_problem_list *list, const gb_problem_kind *kind, const char *subject,
                            const char *detail, gb_moment at);
/* Begins the problems whose delay has passed, and ends those whose quiet time has. A kind that has
 * both begins only when it is observed. */
void gb_problem_list_advance(gb_problem_list *list, gb_time_us now);
/* When gb_problem_list_advance has work next; UINT64_MAX: never. */
gb_time_us gb_problem_list_deadline(const gb_problem_list *list);

/* Whether a beginning or an end waits for gb_problem_list_announce. */
bool gb_problem_list_has_news(const gb_problem_list *list);
/* Offers each beginning and each end once. What `announce` does not take waits for a later call. */
void gb_problem_list_announce(gb_problem_list *list, gb_problem_announcer *announce, void *user);

/* The caller frees the result. NULL: no memory. */
gb_problem_snapshot *gb_problem_list_copy(const gb_problem_list *list);

#endif
