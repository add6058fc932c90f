/* SPDX-License-Identifier: Apache-2.0 */
/* race.h: staggered, parallel connects to the addresses of one name. Loop thread only. */
#ifndef GB_TRANSPORT_NET_RACE_H
#define GB_TRANSPORT_NET_RACE_H

#include "net/conn.h"

/* A race starts at least this many addresses in time, even if all of them are silent. */
#define GB_RACE_REACH (2 * GB_DIAL_SOCKETS_MAX)

typedef struct gb_race gb_race;

typedef struct gb_race_plan {
    const struct sockaddr_storage *addresses; /* borrowed until gb_race_close */
    uint32_t count;
    uint32_t own_from; /* addresses from this index on are ours: they wait for all others to fail */
    gb_time_us deadline;
    uint64_t share_min_us; /* an attempt runs at least this long before it yields to another */
    /* Called for each attempt that fails, with a libuv error. Must not close the race. */
    void (*failed)(gb_conn *conn, int status);
    /* Takes the connected socket `fd` of address `index`. The first `started` addresses were
     * dialled. `fd` is -1 if none connected. Must close the race. */
    void (*ended)(gb_conn *conn, int fd, uint32_t index, uint32_t started);
} gb_race_plan;

/* Returns NULL if there is no memory. Nothing happens before the first gb_race_step. */
gb_race *gb_race_open(gb_conn *conn, const gb_race_plan *plan);
/* Starts and ends the attempts that are due, and sets the timer of the connection. Call it again
 * when that timer fires. */
void gb_race_step(gb_race *race);
/* Closes all sockets. No callback follows, and the race frees itself. */
void gb_race_close(gb_race *race);

#endif
