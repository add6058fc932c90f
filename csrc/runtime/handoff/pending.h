/* SPDX-License-Identifier: Apache-2.0 */
/* pending.h: own changes that wait for the loop: one per (lane, group, key), the newest wins.
 *
 * Any thread puts changes in and finds them; the loop takes all of them at once by swapping two
 * tables, which it only tries: it never waits. Those that it took stay visible until the whole
 * batch is in the map, so that a reader who looks here first and at the map second misses nothing.
 */
#ifndef GB_TRANSPORT_HANDOFF_PENDING_H
#define GB_TRANSPORT_HANDOFF_PENDING_H

#include "platform/hash_map.h"
#include "platform/list.h"
#include "state/map.h"

#include <pthread.h>

/* Whether the data directory is to hold a key after a change, and after those that it replaced. */
typedef enum gb_persistence {
    GB_PERSISTENCE_UNCHANGED, /* there were only plain sets */
    GB_PERSISTENCE_TRANSIENT, /* there was a transient set, and no delete after it */
    GB_PERSISTENCE_STORED,    /* there was a delete, and no transient set after it */
} gb_persistence;

/* A change: a record, or a tombstone that stands for a delete. */
typedef struct gb_pending_change {
    gb_list_node node;
    gb_record *record;
    uint64_t hash;
    gb_lane lane;
    bool is_new;         /* counted as one key more */
    bool is_ordered;     /* it, or a change that it replaced, was an ordered write */
    uint8_t persistence; /* gb_persistence */
} gb_pending_change;

typedef struct gb_pending_set {
    gb_hash_map table;
    gb_list order;  /* the order in which they were made */
    size_t size;    /* bytes of keys and values */
    int64_t growth; /* what its changes add to the size of the own values */
} gb_pending_set;

typedef struct gb_pending {
    const gb_allocator *allocator;
    uint64_t hash_seed;
    uint32_t count_max;
    size_t size_max;
    pthread_mutex_t mutex;
    gb_pending_set sets[2];
    gb_pending_set *open;     /* under the mutex: what threads put into */
    gb_pending_set *applying; /* under the mutex for others; the loop walks it without */
    bool is_closed;           /* under the mutex: nothing is taken any more */
    /* The configuration has room of its own: [0] is of all other lanes, [1] is its. */
    uint32_t new_count[2];      /* under the mutex: keys that the map does not have */
    uint32_t key_count[2];      /* under the mutex: those it has, all batches put away included */
    uint32_t key_count_seen[2]; /* the loop's: as of now */
    uint64_t own_size;      /* under the mutex: gb_map_own_size without the changes of both sets */
    uint64_t own_size_seen; /* the loop's: as of now */
    bool is_count_due;      /* the loop's: key_count or own_size is behind */
    gb_list_node *next;     /* the loop's place in `applying` */
    uint64_t batch_count;   /* the loop's: batches that are completely applied */
    _Atomic uint32_t count; /* all that wait; 0 spares readers the lock */
} gb_pending;

/* Borrows `allocator`, thread-safe. Errors: GB_ENOMEM. */
gb_err gb_pending_init(gb_pending *pending, const gb_allocator *allocator, uint64_t hash_seed,
                       uint32_t count_max, size_t size_max);
void gb_pending_deinit(gb_pending *pending);

/* What the map says of an own key (called under the mutex), and the limits. */
typedef struct gb_pending_map {
    gb_key_place (*place)(void *user, gb_lane lane, gb_slice group, gb_slice key, int32_t *size);
    void *user;
    uint32_t key_count_max;
    bool is_ordered;       /* the change that is put is an ordered write */
    bool is_transient;     /* it is a transient set */
    uint64_t own_size_max; /* of the user lane; 0: no limit */
    gb_err_info *refusal;  /* may be NULL; gets the limit behind a GB_EKEYS of the user lane */
} gb_pending_map;

/* Any thread. Takes `record` on success: a set, or a tombstone for a delete.
 * Errors: GB_EKEYS, GB_EFULL, GB_ENOTFOUND (delete of what is not there), GB_ECLOSED, GB_ENOMEM:
 * unchanged. */
gb_err gb_pending_put(gb_pending *pending, gb_lane lane, gb_record *record,
                      const gb_pending_map *map);
/* The loop: take nothing more; what was taken is still to be applied. */
void gb_pending_close(gb_pending *pending);
/* Any thread: the change that waits for a key, referenced for the caller; NULL: none waits. */
gb_record *gb_pending_find(gb_pending *pending, gb_lane lane, gb_slice group, gb_slice key);
/* Any thread: all changes of a lane, the newest per key, referenced, in a new array of the
 * allocator. `*out` is NULL where there are none. Errors: GB_ENOMEM. */
gb_err gb_pending_list(gb_pending *pending, gb_lane lane, gb_record ***out, size_t *count);

/* The loop: the next change to apply, NULL: none, or somebody holds the lock at this moment
 * (`*is_busy`). Lent until gb_pending_applied. */
gb_pending_change *gb_pending_next(gb_pending *pending, bool *is_busy);
/* The loop: this is gb_map_own_size now. It takes effect with the next gb_pending_count_keys. */
static inline void gb_pending_note_size(gb_pending *pending, uint64_t own_size)
{
    pending->is_count_due = pending->is_count_due || own_size != pending->own_size_seen;
    pending->own_size_seen = own_size;
}
/* The loop: the map holds so many own keys now, and so many of the configuration. Before
 * gb_pending_applied, and now and then: keys also go by themselves. */
void gb_pending_count_keys(gb_pending *pending, uint32_t key_count, uint32_t config_key_count);
/* The loop: go on to the one after. */
void gb_pending_applied(gb_pending *pending);
/* The loop: returns a mark that gb_pending_has_passed accepts once every change that was put before
 * this call is applied, however many changes follow. */
uint64_t gb_pending_mark(const gb_pending *pending);
bool gb_pending_has_passed(const gb_pending *pending, uint64_t mark);

#endif
