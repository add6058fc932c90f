/* SPDX-License-Identifier: Apache-2.0 */
/* support.c: see support.h.
 *
 * A key that is often rewritten makes a chain of thousands of reports, which all fail if the last
 * one does. So each claim is looked at once: the ids are cut into segments, and each segment counts
 * the claims that name it and lists those that miss it. */
#include "engine/shared/support.h"

#include "platform/assert.h"

#include <stdlib.h>

#define LIST_SIZE_MAX (1024 * GB_MIB)

/* The ids above `after`, up to the `after` of the next segment. */
typedef struct id_segment {
    uint64_t process;
    uint32_t after;
    uint32_t namer_count;
    uint32_t first_need; /* a position in `needs`, plus 1; 0: no claim misses these ids */
} id_segment;

typedef struct segment_need {
    gb_claim *claim;
    uint32_t next; /* as first_need */
} segment_need;

typedef struct support {
    gb_buf segments;  /* of id_segment, sorted */
    gb_buf needs;     /* of segment_need */
    gb_buf withdrawn; /* of gb_claim *: those that the segments still count */
} support;

static int compare_segments(const void *a, const void *b)
{
    const id_segment *x = a;
    const id_segment *y = b;
    if (x->process != y->process) {
        return x->process < y->process ? -1 : 1;
    }
    return (x->after > y->after) - (x->after < y->after);
}

static id_segment *segments_of(const support *s)
{
    return (id_segment *)(void *)s->segments.base;
}

static void add_bounds(support *s, const gb_buf *set)
{
    for (size_t i = 0; i < gb_id_set_count(set); i++) {
        const gb_id_range range = gb_id_set_ranges(set)[i];
        const id_segment bounds[2] = {{.process = range.process, .after = range.after},
                                      {.process = range.process, .after = range.last}};
        gb_buf_append(&s->segments, bounds, sizeof bounds);
    }
}

static void sort_segments(support *s)
{
    id_segment *segments = segments_of(s);
    size_t count = s->segments.len / sizeof *segments;
    qsort(segments, count, sizeof *segments, compare_segments);
    size_t kept = 1;
    for (size_t i = 1; i < count; i++) {
        if (compare_segments(&segments[kept - 1], &segments[i]) != 0) {
            segments[kept++] = segments[i];
        }
    }
    gb_buf_truncate(&s->segments, kept * sizeof *segments);
}

typedef void segment_visitor(support *s, id_segment *segment, gb_claim *claim);

/* `set` is one of the claim's. */
static void visit_segments(support *s, const gb_buf *set, segment_visitor *visit, gb_claim *claim)
{
    for (size_t i = 0; i < gb_id_set_count(set); i++) {
        const gb_id_range range = gb_id_set_ranges(set)[i];
        const id_segment first = {.process = range.process, .after = range.after};
        id_segment *segment = bsearch(&first, segments_of(s), s->segments.len / sizeof first,
                                      sizeof first, compare_segments);
        GB_ASSERT(segment != NULL);
        for (; segment->after < range.last; segment++) {
            visit(s, segment, claim);
        }
    }
}

static void withdraw(support *s, gb_claim *claim)
{
    if (claim->state == GB_CLAIM_ADOPTED_NOW) {
        claim->state = GB_CLAIM_WAITING;
        gb_buf_append(&s->withdrawn, (const void *)&claim, sizeof(gb_claim *));
    }
}

static void add_namer(support *s, id_segment *segment, gb_claim *claim)
{
    (void)s;
    (void)claim;
    segment->namer_count++;
}

static void add_need(support *s, id_segment *segment, gb_claim *claim)
{
    if (segment->namer_count == 0) {
        withdraw(s, claim);
        return;
    }
    const segment_need need = {claim, segment->first_need};
    gb_buf_append(&s->needs, &need, sizeof need);
    if (s->needs.err == GB_OK) {
        segment->first_need = (uint32_t)(s->needs.len / sizeof need);
    }
}

static void remove_namer(support *s, id_segment *segment, gb_claim *claim)
{
    (void)claim;
    GB_ASSERT(segment->namer_count > 0);
    segment->namer_count--;
    const segment_need *needs = (const segment_need *)(const void *)s->needs.base;
    for (uint32_t at = segment->first_need; segment->namer_count == 0 && at != 0;) {
        withdraw(s, needs[at - 1].claim);
        at = needs[at - 1].next;
    }
}

static void settle(support *s, const gb_adoption *adoption)
{
    for (size_t i = 0; i < gb_adoption_count(adoption); i++) {
        gb_claim *claim = gb_adoption_at(adoption, i);
        if (claim->state == GB_CLAIM_ADOPTED_NOW) {
            visit_segments(s, &claim->summary.obsolete, add_namer, claim);
        }
    }
    for (size_t i = 0; i < gb_adoption_count(adoption); i++) {
        gb_claim *claim = gb_adoption_at(adoption, i);
        if (claim->state == GB_CLAIM_ADOPTED_NOW) {
            visit_segments(s, &claim->missing, add_need, claim);
        }
    }
    for (size_t i = 0; i < s->withdrawn.len / sizeof(gb_claim *); i++) {
        gb_claim *claim = ((gb_claim **)(void *)s->withdrawn.base)[i];
        visit_segments(s, &claim->summary.obsolete, remove_namer, claim);
    }
}

gb_err gb_support_settle(gb_adoption *adoption)
{
    support s;
    gb_buf_init(&s.segments, adoption->claims.allocator, LIST_SIZE_MAX);
    gb_buf_init(&s.needs, adoption->claims.allocator, LIST_SIZE_MAX);
    gb_buf_init(&s.withdrawn, adoption->claims.allocator, LIST_SIZE_MAX);
    for (size_t i = 0; i < gb_adoption_count(adoption); i++) {
        add_bounds(&s, &gb_adoption_at(adoption, i)->missing);
    }
    bool misses_any = s.segments.len > 0;
    for (size_t i = 0; i < gb_adoption_count(adoption) && misses_any; i++) {
        const gb_claim *claim = gb_adoption_at(adoption, i);
        if (claim->state == GB_CLAIM_ADOPTED_NOW) {
            add_bounds(&s, &claim->summary.obsolete);
        }
    }
    if (misses_any && s.segments.err == GB_OK) {
        sort_segments(&s);
        settle(&s, adoption);
    }
    bool is_whole = s.segments.err == GB_OK && s.needs.err == GB_OK && s.withdrawn.err == GB_OK;
    gb_buf_deinit(&s.segments);
    gb_buf_deinit(&s.needs);
    gb_buf_deinit(&s.withdrawn);
    return is_whole ? GB_OK : GB_ENOMEM;
}
