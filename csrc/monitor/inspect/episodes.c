/* SPDX-License-Identifier: Apache-2.0 */
/* episodes.c: counts the crashes and absences of other members. */
#include "monitor/inspect/episodes.h"

#include <goferbroke/limits.h>

#include "platform/alloc.h"
#include "platform/assert.h"

#include <string.h>

/* A healthy member refutes a sick member's suspicion well within this time. */
#define LASTING_SUSPICION_US UINT64_C(2000000)

typedef struct episode_list {
    gb_time_us ended_at[GB_EPISODES_COUNT_MAX]; /* oldest first */
    size_t count;
} episode_list;

typedef struct gb_member_history {
    enum { PRESENCE_ALIVE, PRESENCE_SUSPECT, PRESENCE_DEAD } presence;
    gb_time_us absent_since; /* unless it is PRESENCE_ALIVE */
    uint64_t generation;
    episode_list crashes;
    episode_list absences;
    size_t name_size;
    uint8_t name[GB_NAME_SIZE_MAX];
} gb_member_history;

/* ---- Episodes -------------------------------------------------------------------------------- */

static void episodes_add(episode_list *list, gb_time_us now)
{
    if (list->count == GB_EPISODES_COUNT_MAX) {
        list->count--;
        memmove(list->ended_at, list->ended_at + 1, list->count * sizeof list->ended_at[0]);
    }
    list->ended_at[list->count++] = now;
}

static gb_bridge_episodes episodes_recent(const episode_list *list, gb_time_us now)
{
    for (size_t i = 0; i < list->count; i++) {
        gb_time_us age = now > list->ended_at[i] ? now - list->ended_at[i] : 0;
        if (age < GB_EPISODES_WINDOW_US) {
            return (gb_bridge_episodes){.count = (uint32_t)(list->count - i),
                                        .span_ms = (uint32_t)(age / 1000)};
        }
    }
    return (gb_bridge_episodes){0};
}

/* ---- Members --------------------------------------------------------------------------------- */

static gb_slice history_name(const gb_member_history *member)
{
    return gb_slice_make(member->name, member->name_size);
}

static uint32_t history_weight(const gb_member_history *member, gb_time_us now)
{
    return episodes_recent(&member->crashes, now).count +
           episodes_recent(&member->absences, now).count;
}

/* Returns `history->count` if the member has no entry. */
static size_t history_find(const gb_episodes *history, gb_slice name)
{
    size_t place = 0;
    while (place < history->count && !gb_slice_equal(history_name(history->members[place]), name)) {
        place++;
    }
    return place;
}

static void history_remove(gb_episodes *history, size_t place)
{
    GB_ASSERT(place < history->count);
    gb_free(history->allocator, history->members[place]);
    history->count--;
    for (size_t i = place; i < history->count; i++) {
        history->members[i] = history->members[i + 1];
    }
}

/* A full table gives up the oldest of the entries with the fewest episodes, so that a mass failure
 * does not push out a member that crashes repeatedly. NULL: no memory. */
static gb_member_history *history_add(gb_episodes *history, gb_slice name, gb_time_us now)
{
    GB_ASSERT(name.len > 0 && name.len <= GB_NAME_SIZE_MAX);
    gb_member_history *member = gb_alloc_zeroed(history->allocator, sizeof *member);
    if (member == NULL) {
        return NULL;
    }
    memcpy(member->name, name.base, name.len);
    member->name_size = name.len;
    if (history->count == GB_EPISODES_MEMBERS_MAX) {
        size_t lightest = 0;
        for (size_t i = 1; i < history->count; i++) {
            if (history_weight(history->members[i], now) <
                history_weight(history->members[lightest], now)) {
                lightest = i;
            }
        }
        history_remove(history, lightest);
    }
    history->members[history->count++] = member;
    return member;
}

/* A restart counts only if the member was missed before it. Otherwise it may have been an orderly
 * one, whose leave was overtaken by the new generation. */
static void history_follow(gb_member_history *member, const gb_event *event)
{
    gb_time_us now = event->time_us;
    if (member->presence != PRESENCE_ALIVE && event->generation > member->generation) {
        episodes_add(&member->crashes, now);
        member->presence = PRESENCE_ALIVE;
    }
    member->generation = event->generation;
    if (event->status == GB_STATUS_SUSPECT || event->status == GB_STATUS_DEAD) {
        if (member->presence == PRESENCE_ALIVE) {
            member->absent_since = now;
            member->presence = PRESENCE_SUSPECT;
        }
        if (event->status == GB_STATUS_DEAD) {
            member->presence = PRESENCE_DEAD;
        }
        return;
    }
    bool was_suspect_long =
        member->presence == PRESENCE_SUSPECT && now >= member->absent_since + LASTING_SUSPICION_US;
    bool was_absent = member->presence == PRESENCE_DEAD || was_suspect_long;
    if (was_absent && event->status == GB_STATUS_ALIVE) {
        episodes_add(&member->absences, now);
    }
    member->presence = PRESENCE_ALIVE;
}

void gb_episodes_note(gb_episodes *history, const gb_event *event)
{
    GB_ASSERT(event->kind == GB_EVENT_MEMBER);
    if ((event->flags & GB_MEMBER_IS_SELF) != 0) {
        return;
    }
    bool is_forgotten = event->change == GB_CHANGE_FORGOTTEN;
    size_t place = history_find(history, event->name);
    if (place == history->count) {
        bool is_missed = event->status == GB_STATUS_SUSPECT || event->status == GB_STATUS_DEAD;
        gb_member_history *added =
            is_missed && !is_forgotten ? history_add(history, event->name, event->time_us) : NULL;
        if (added != NULL) {
            history_follow(added, event);
        }
        return;
    }
    gb_member_history *member = history->members[place];
    history_follow(member, event);
    bool is_blank =
        member->presence == PRESENCE_ALIVE && history_weight(member, event->time_us) == 0;
    if (is_forgotten || is_blank) {
        history_remove(history, place);
    }
}

void gb_episodes_deinit(gb_episodes *history)
{
    while (history->count > 0) {
        history_remove(history, history->count - 1);
    }
}

/* ---- Reading --------------------------------------------------------------------------------- */

gb_bridge_history gb_episodes_read(const gb_episodes *history, gb_slice name, gb_time_us now)
{
    size_t place = history_find(history, name);
    if (place == history->count) {
        return (gb_bridge_history){.crashes = {0}};
    }
    const gb_member_history *member = history->members[place];
    return (gb_bridge_history){.crashes = episodes_recent(&member->crashes, now),
                               .absences = episodes_recent(&member->absences, now)};
}

static void episodes_write(gb_json_writer *w, gb_slice name, const char *kind,
                           gb_bridge_episodes episodes)
{
    if (episodes.count < 2) {
        return;
    }
    gb_json_open(w, NULL, '{');
    gb_json_put_slice(w, "member", name);
    gb_json_put_text(w, "kind", kind);
    gb_json_put_uint(w, "count", episodes.count);
    gb_json_put_uint(w, "span_ms", episodes.span_ms);
    gb_json_close(w, '}');
}

void gb_episodes_write(const gb_episodes *history, gb_json_writer *w, gb_time_us now)
{
    gb_json_open(w, "episodes", '[');
    for (size_t i = 0; i < history->count; i++) {
        const gb_member_history *member = history->members[i];
        episodes_write(w, history_name(member), "crash", episodes_recent(&member->crashes, now));
        episodes_write(w, history_name(member), "absence", episodes_recent(&member->absences, now));
    }
    gb_json_close(w, ']');
}
