/* SPDX-License-Identifier: Apache-2.0 */
/* list.c: see list.h. */
#include "monitor/problems/list.h"

#include "platform/alloc.h"
#include "platform/utf8.h"

#include <string.h>

typedef struct gb_condition {
    struct gb_condition *next;
    gb_problem problem; /* its slices point into `texts` */
    gb_slice subject;
    uint8_t *texts;
    gb_time_us begins_at;
    gb_time_us ends_at; /* UINT64_MAX: when it is resolved */
    bool is_foreign;
    bool has_begun;
    bool is_announced; /* its beginning */
    bool has_ended;    /* it stays only until that is announced */
} gb_condition;

/* ---- Texts ----------------------------------------------------------------------------------- */

static gb_slice bounded(const char *text)
{
    gb_slice slice = gb_slice_from_str(text);
    if (slice.len > GB_PROBLEM_TEXT_MAX) {
        slice.len = gb_utf8_cut(slice, GB_PROBLEM_TEXT_MAX);
    }
    return slice;
}

static size_t texts_size(const gb_problem *problem)
{
    return problem->code.len + problem->message.len + problem->detail.len + problem->advice.len +
           problem->member.len;
}

static void move_text(gb_slice *text, uint8_t **at)
{
    if (text->len > 0) {
        memcpy(*at, text->base, text->len);
    }
    text->base = *at;
    *at += text->len;
}

static void move_texts(gb_problem *problem, uint8_t **at)
{
    move_text(&problem->code, at);
    move_text(&problem->message, at);
    move_text(&problem->advice, at);
    move_text(&problem->member, at);
    uint8_t *detail = *at;
    move_text(&problem->detail, at);
    /* A detail can quote a path, which need not be UTF-8. */
    if (!gb_utf8_is_valid(problem->detail)) {
        for (size_t i = 0; i < problem->detail.len; i++) {
            detail[i] = detail[i] < 0x80 ? detail[i] : (uint8_t)'?';
        }
    }
}

static bool set_texts(const gb_problem_list *list, gb_condition *condition,
                      const gb_problem_kind *kind, gb_slice subject, const char *detail)
{
    gb_problem problem = condition->problem;
    problem.code = bounded(kind->code);
    problem.message = bounded(kind->message);
    problem.advice = bounded(kind->advice);
    problem.detail = bounded(detail);
    problem.member = kind->is_about_link ? subject : gb_slice_make(NULL, 0);
    if (condition->texts != NULL && gb_slice_equal(problem.detail, condition->problem.detail) &&
        gb_slice_equal(problem.message, condition->problem.message) &&
        gb_slice_equal(problem.advice, condition->problem.advice)) {
        return true;
    }
    uint8_t *texts = gb_alloc(list->allocator, texts_size(&problem) + subject.len);
    if (texts == NULL) {
        return false;
    }
    uint8_t *at = texts;
    move_texts(&problem, &at);
    move_text(&subject, &at);
    gb_free(list->allocator, condition->texts);
    condition->texts = texts;
    condition->problem = problem;
    condition->subject = subject;
    return true;
}

/* ---- Beginning and end ----------------------------------------------------------------------- */

static void remove_at(gb_problem_list *list, gb_condition **place)
{
    gb_condition *condition = *place;
    *place = condition->next;
    gb_free(list->allocator, condition->texts);
    gb_free(list->allocator, condition);
}

void gb_problem_list_deinit(gb_problem_list *list)
{
    while (list->first != NULL) {
        remove_at(list, &list->first);
    }
}

/* The link to the condition, or the NULL at the end of the list. */
static gb_condition **find(gb_problem_list *list, gb_slice code, gb_slice subject)
{
    gb_condition **place = &list->first;
    while (*place != NULL && ((*place)->has_ended || !gb_slice_equal((*place)->subject, subject) ||
                              !gb_slice_equal((*place)->problem.code, code))) {
        place = &(*place)->next;
    }
    return place;
}

static bool has_room(const gb_problem_list *list, gb_slice code, bool is_foreign)
{
    size_t same_count = 0;
    size_t foreign_count = 0;
    for (const gb_condition *at = list->first; at != NULL; at = at->next) {
        same_count += !at->has_ended && gb_slice_equal(at->problem.code, code) ? 1 : 0;
        foreign_count += !at->has_ended && at->is_foreign ? 1 : 0;
    }
    return same_count < GB_PROBLEM_SUBJECTS_MAX &&
           (!is_foreign || foreign_count < GB_PROBLEM_FOREIGN_MAX);
}

static void end_at(gb_problem_list *list, gb_condition **place)
{
    size_t ended_count = 0;
    for (const gb_condition *at = list->first; at != NULL; at = at->next) {
        ended_count += at->has_ended ? 1 : 0;
    }
    if ((*place)->is_announced || ((*place)->has_begun && ended_count < GB_PROBLEM_ENDED_MAX)) {
        (*place)->has_ended = true;
    } else {
        remove_at(list, place);
    }
}

static gb_time_us after(gb_time_us now, gb_time_us duration)
{
    return duration < UINT64_MAX - now ? now + duration : UINT64_MAX;
}

bool gb_problem_list_update(gb_problem_list *list, const gb_problem_kind *kind, const char *subject,
                            const char *detail, gb_moment at)
{
    gb_condition **place = find(list, bounded(kind->code), bounded(subject));
    if (detail == NULL) {
        if (*place != NULL) {
            end_at(list, place);
        }
        return true;
    }
    if (*place == NULL) {
        bool is_foreign = gb_problem_kind_find(kind->code) == NULL;
        if (!has_room(list, bounded(kind->code), is_foreign)) {
            return true;
        }
        *place = gb_alloc(list->allocator, sizeof **place);
        if (*place == NULL) {
            return false;
        }
        **place = (gb_condition){.problem = {.since_ms = at.wall_ms, .severity = kind->severity},
                                 .begins_at = after(at.now, kind->delay_us),
                                 .is_foreign = is_foreign};
    }
    gb_condition *condition = *place;
    bool has_texts = set_texts(list, condition, kind, bounded(subject), detail);
    if (condition->texts == NULL) {
        remove_at(list, place);
        return false;
    }
    condition->ends_at = kind->quiet_us == 0 ? UINT64_MAX : after(at.now, kind->quiet_us);
    condition->has_begun = condition->has_begun || at.now >= condition->begins_at;
    return has_texts;
}

static gb_time_us due_at(const gb_condition *condition)
{
    if (condition->has_ended) {
        return UINT64_MAX;
    }
    bool begins_by_itself = !condition->has_begun && condition->ends_at == UINT64_MAX;
    return begins_by_itself ? condition->begins_at : condition->ends_at;
}

void gb_problem_list_advance(gb_problem_list *list, gb_time_us now)
{
    for (gb_condition **place = &list->first; *place != NULL;) {
        if (now < due_at(*place) || due_at(*place) == UINT64_MAX) {
            place = &(*place)->next;
        } else if (now >= (*place)->ends_at) {
            end_at(list, place);
        } else {
            (*place)->has_begun = true;
        }
    }
}

gb_time_us gb_problem_list_deadline(const gb_problem_list *list)
{
    gb_time_us deadline = UINT64_MAX;
    for (const gb_condition *at = list->first; at != NULL; at = at->next) {
        deadline = due_at(at) < deadline ? due_at(at) : deadline;
    }
    return deadline;
}

/* ---- Readers --------------------------------------------------------------------------------- */

bool gb_problem_list_has_news(const gb_problem_list *list)
{
    for (const gb_condition *at = list->first; at != NULL; at = at->next) {
        if (at->has_ended || at->has_begun != at->is_announced) {
            return true;
        }
    }
    return false;
}

/* The order of the list puts the end of a problem before its next beginning. */
void gb_problem_list_announce(gb_problem_list *list, gb_problem_announcer *announce, void *user)
{
    for (gb_condition **place = &list->first; *place != NULL;) {
        gb_condition *condition = *place;
        if (condition->has_begun && !condition->is_announced) {
            if (!announce(user, &condition->problem, false)) {
                return;
            }
            condition->is_announced = true;
        }
        if (!condition->has_ended) {
            place = &condition->next;
        } else if (announce(user, &condition->problem, true)) {
            remove_at(list, place);
        } else {
            return;
        }
    }
}

static bool is_current(const gb_condition *condition)
{
    return condition->has_begun && !condition->has_ended;
}

gb_problem_snapshot *gb_problem_list_copy(const gb_problem_list *list)
{
    size_t count = 0;
    size_t size = sizeof(gb_problem_snapshot);
    for (const gb_condition *at = list->first; at != NULL; at = at->next) {
        if (is_current(at)) {
            count++;
            size += sizeof(gb_problem) + texts_size(&at->problem);
        }
    }
    gb_problem_snapshot *snapshot = gb_alloc(list->allocator, size);
    if (snapshot == NULL) {
        return NULL;
    }
    snapshot->count = 0;
    uint8_t *texts = (uint8_t *)(snapshot->problems + count);
    for (const gb_condition *at = list->first; at != NULL; at = at->next) {
        if (is_current(at)) {
            snapshot->problems[snapshot->count] = at->problem;
            move_texts(&snapshot->problems[snapshot->count++], &texts);
        }
    }
    return snapshot;
}
