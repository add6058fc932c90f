/* SPDX-License-Identifier: Apache-2.0 */
/* hop.c: from which neighbour a trace mark arrived, and how long that hop took. */
#include "monitor/inspect/inspection.h"

#include "engine/driver.h"
#include "platform/alloc.h"

#define ARRIVALS_MAX 32
#define QUESTIONS_MAX 4
#define QUESTION_TIMEOUT_US UINT64_C(1000000)
#define AGE_MAX_US UINT64_C(86400000000)

typedef struct gb_arrival {
    struct gb_arrival *next;
    gb_time_us time_us;
    bool is_pulled;
    gb_slice mark;
    gb_slice parent; /* empty at the origin */
    uint8_t bytes[];
} gb_arrival;

static void free_from(const gb_inspector *inspector, gb_arrival **place)
{
    while (*place != NULL) {
        gb_arrival *arrival = *place;
        *place = arrival->next;
        gb_free(inspector->allocator, arrival);
    }
}

void gb_hop_forget_arrivals(gb_inspector *inspector)
{
    free_from(inspector, &inspector->arrivals);
}

static const gb_arrival *find(const gb_inspector *inspector, gb_slice mark)
{
    const gb_arrival *arrival = inspector->arrivals;
    while (arrival != NULL && !gb_slice_equal(arrival->mark, mark)) {
        arrival = arrival->next;
    }
    return arrival;
}

static gb_slice copy_to(uint8_t *out, gb_slice bytes)
{
    return gb_slice_make(bytes.len == 0 ? out : memcpy(out, bytes.base, bytes.len), bytes.len);
}

void gb_hop_note_arrival(gb_inspector *inspector, const gb_event *event)
{
    size_t size = sizeof(gb_arrival) + event->text.len + event->accuser.len;
    /* A mark can arrive again with a repair. Its first arrival counts. */
    gb_arrival *arrival =
        find(inspector, event->text) == NULL ? gb_alloc(inspector->allocator, size) : NULL;
    if (arrival == NULL) {
        return;
    }
    arrival->next = inspector->arrivals;
    arrival->time_us = event->time_us;
    arrival->is_pulled = (event->flags & GB_TRACE_IS_PULLED) != 0;
    arrival->mark = copy_to(arrival->bytes, event->text);
    arrival->parent = copy_to(arrival->bytes + event->text.len, event->accuser);
    inspector->arrivals = arrival;
    gb_arrival **place = &inspector->arrivals;
    for (size_t count = 0; *place != NULL && count < ARRIVALS_MAX; count++) {
        place = &(*place)->next;
    }
    free_from(inspector, place);
    for (gb_inspection *at = inspector->inspections; at != NULL; at = at->next) {
        if (at->question.kind == GB_QUESTION_HOP && at->hop.call == 0) {
            at->due_at = 0;
        }
    }
}

static bool ask_parent(gb_inspector *inspector, gb_hop *hop, const gb_arrival *arrival,
                       gb_time_us now)
{
    gb_json_writer w = {.allocator = inspector->allocator};
    gb_json_open(&w, NULL, '{');
    gb_json_put_slice(&w, "time", arrival->mark);
    gb_json_close(&w, '}');
    const gb_call call = {.size = sizeof call,
                          .kind = GB_CALL_REQUEST,
                          .timeout_us = QUESTION_TIMEOUT_US,
                          .topic = gb_slice_from_str(GB_TOPIC_INSPECT),
                          .payload = gb_slice_make(w.bytes, w.size),
                          .to = arrival->parent};
    inspector->call_count++;
    hop->call = GB_CALL_ID_RESERVED + inspector->call_count;
    hop->asked_at = now;
    bool is_asked =
        w.err == GB_OK && gb_engine_call(inspector->engine, now, hop->call, &call) == GB_OK;
    gb_free(inspector->allocator, w.bytes);
    return is_asked;
}

bool gb_hop_advance(gb_inspector *inspector, gb_inspection *trace, gb_time_us now)
{
    const gb_arrival *arrival = find(inspector, gb_question_mark(&trace->question));
    if (arrival == NULL) {
        trace->due_at = trace->begun_at + GB_INSPECTION_PATIENCE_US;
        return now >= trace->due_at;
    }
    /* A question is still open here only if there was no memory for its GB_EVENT_CALL_DONE. */
    gb_hop *hop = &trace->hop;
    trace->due_at = now + 2 * QUESTION_TIMEOUT_US;
    return arrival->parent.len == 0 || hop->call != 0 || hop->has_failed ||
           hop->answer_count == QUESTIONS_MAX || !ask_parent(inspector, hop, arrival, now);
}

void gb_hop_note_answer(const gb_inspector *inspector, gb_inspection *trace, const gb_event *done,
                        gb_time_us now)
{
    const gb_arrival *arrival = find(inspector, gb_question_mark(&trace->question));
    gb_hop *hop = &trace->hop;
    hop->call = 0;
    trace->due_at = 0;
    uint64_t age_us = 0;
    if (arrival == NULL || done->code != GB_OK || !gb_question_decode_age(done->payload, &age_us) ||
        age_us > AGE_MAX_US) {
        hop->has_failed = true;
        return;
    }
    int64_t least_us = (int64_t)(arrival->time_us + age_us) - (int64_t)now;
    int64_t most_us = (int64_t)(arrival->time_us + age_us) - (int64_t)hop->asked_at;
    hop->least_us = least_us > hop->least_us ? least_us : hop->least_us;
    hop->most_us = hop->answer_count == 0 || most_us < hop->most_us ? most_us : hop->most_us;
    hop->answer_count++;
}

bool gb_hop_write(const gb_inspector *inspector, const gb_inspection *trace, gb_json_writer *w)
{
    const gb_arrival *arrival = find(inspector, gb_question_mark(&trace->question));
    if (arrival == NULL) {
        return false;
    }
    gb_json_put_slice(w, "node", inspector->name);
    if (arrival->parent.len > 0) {
        gb_json_put_slice(w, "parent", arrival->parent);
    }
    gb_json_put_bool(w, "pulled", arrival->is_pulled);
    const gb_hop *hop = &trace->hop;
    if (hop->answer_count > 0) {
        int64_t half_us = hop->most_us > hop->least_us ? (hop->most_us - hop->least_us) / 2 : 0;
        gb_json_put_uint(w, "delay_us", (uint64_t)(hop->least_us + half_us));
        gb_json_put_uint(w, "uncertainty_us", (uint64_t)half_us);
    }
    return true;
}

void gb_hop_write_age(const gb_inspector *inspector, gb_slice mark, gb_json_writer *w,
                      gb_time_us now)
{
    const gb_arrival *arrival = find(inspector, mark);
    if (arrival != NULL) {
        gb_json_put_uint(w, "age", now - arrival->time_us);
    }
}
