/* SPDX-License-Identifier: Apache-2.0 */
/* probe_op.h: the state machine of one probe. Only the probe files of this folder include it.
 *
 * A direct probe:
 *
 *     NEW -> [DEFERRED] -> [QUEUED] -> DIALLING -> [KEPT] -> [SETTLED]
 *
 * It skips the states in brackets unless it needs them. It enters PING_ONLY in place of DIALLING if
 * it makes no dial, and goes from DEFERRED to SETTLED if it takes a sibling's outcome. Siblings are
 * probes of the same generation of a member that can share one connection.
 *
 * A probe through a helper:
 *
 *     NEW -> [AWAITING_HELPER] -> ASKED -> REPLIED
 *
 * An answer or the deadline can finish a probe in any state after NEW. */
#ifndef GB_ENGINE_MEMBERSHIP_PROBE_OP_H
#define GB_ENGINE_MEMBERSHIP_PROBE_OP_H

#include "engine/core/base.h"
#include "engine/core/link.h"
#include "engine/membership/probe.h"
#include "platform/limits.h"
#include "platform/list.h"

/* A process that is exiting accepts connections and drops them until its listener closes. These
 * redials cover that time, so that the probe sees the refusal which proves a crash. */
#define PROBE_REDIAL_PAUSE (20 * ENGINE_MS)
#define PROBE_REDIALS_MAX 9u

typedef enum gb_probe_state {
    PROBE_NEW,             /* only inside the call that starts the probe */
    PROBE_DEFERRED,        /* a PING or a sibling's dial has a head start, until `dial_at` */
    PROBE_QUEUED,          /* this node has too many dials open, and tries again at `dial_at` */
    PROBE_DIALLING,        /* dials are open, or are repeated at `dial_at`, or a PONG is due */
    PROBE_PING_ONLY,       /* the probe makes no dial, so only a PONG can answer it */
    PROBE_KEPT,            /* it has reported a failure, but siblings may use its slow handshake */
    PROBE_SETTLED,         /* `outcome` holds for all addresses, but a PONG may still be due */
    PROBE_AWAITING_HELPER, /* the link to the helper is not open yet */
    PROBE_ASKED,           /* the PROBE frame was sent to the helper */
    PROBE_REPLIED,         /* the helper's PROBE-RESULT has come, and is being reported */
} gb_probe_state;

/* Why TLS refused a dial. */
typedef struct gb_probe_refusal {
    uint8_t reason;
    size_t text_size;
    uint8_t text[];
} gb_probe_refusal;

typedef struct gb_probe_op {
    gb_list_node node;
    uint64_t no;
    gb_probe_kind kind;
    gb_probe_state state; /* only gb_probe_op_enter changes it */
    gb_time_us deadline;
    uint8_t outcome; /* the GB_PROBE_… that is reported if nothing more arrives */

    /* The link of the asking peer, of the helper, or of the held handshake; 0: none. */
    uint64_t link;
    uint32_t request_id; /* of the PROBE frame on that link */

    /* A direct probe. */
    gb_time_us begun_at;   /* when it was deferred, and later when it first dialled */
    gb_time_us timeout_us; /* of each dial */
    gb_time_us dial_at;    /* GB_NO_TIME: no further dial is planned */
    uint32_t open_dials;
    uint32_t redials_left;
    struct {
        uint64_t link; /* 0: no PONG is awaited */
        uint32_t request_id;
    } ping;

    /* A probe through a helper. */
    struct {
        uint32_t slot;
        uint64_t generation;
    } helper;

    /* A PROBE_FOR_HOST. */
    bool is_reserved;          /* see gb_engine_dial */
    gb_probe_refusal *refusal; /* of the first dial that TLS refused, or NULL */

    /* The target. */
    uint64_t generation;
    uint8_t name_size;
    uint8_t name[GB_NAME_SIZE_MAX];
} gb_probe_op;

static inline gb_probe_op *op_of(gb_list_node *node)
{
    return GB_CONTAINER_OF(node, gb_probe_op, node);
}

static inline gb_slice op_name(const gb_probe_op *op)
{
    return gb_slice_make(op->name, op->name_size);
}

/* Whether the probe has dialled, or has taken the outcome of a sibling's dial. */
static inline bool op_has_dialled(const gb_probe_op *op)
{
    return op->state == PROBE_DIALLING || op->state == PROBE_KEPT || op->state == PROBE_SETTLED;
}

/* Whether a dial is open or planned. */
static inline bool op_expects_dial(const gb_probe_op *op)
{
    return op->open_dials > 0 || op->dial_at != GB_NO_TIME;
}

/* Whether nothing can change the outcome any more. */
static inline bool op_is_decided(const gb_probe_op *op)
{
    bool are_dials_done = op->state == PROBE_SETTLED || !op_expects_dial(op);
    return are_dials_done && op->ping.link == 0;
}

static inline bool op_may_share(const gb_probe_op *op)
{
    return op->kind == PROBE_LOCAL || op->kind == PROBE_FOR_PEER || op->kind == PROBE_PROOF;
}

static inline bool op_is_sibling(const gb_probe_op *op, const gb_probe_op *other)
{
    return other != op && other->generation == op->generation && op_may_share(op) &&
           op_may_share(other) && gb_slice_equal(op_name(other), op_name(op));
}

/* A link outside the rings closes when its work is done. That would fail a probe that waits for a
 * frame on it. */
static inline void op_keep_link(const gb_probe_op *op, gb_link *link)
{
    if (link->messages.kept_until < op->deadline) {
        link->messages.kept_until = op->deadline;
    }
}

/* ---- probe_op.c ------------------------------------------------------------------------------ */

/* A probe in the state NEW. NULL: there are too many probes, or there is no memory. */
gb_probe_op *gb_probe_op_open(gb_engine *e, gb_probe_kind kind, gb_slice name, uint64_t generation);
/* Frees the probe and ends its open dials, without reporting anything. */
void gb_probe_op_close(gb_engine *e, gb_probe_op *op);
/* Asserts that the transition is allowed, and makes it. */
void gb_probe_op_enter(gb_probe_op *op, gb_probe_state state);
/* One attempt has failed with `outcome`, which says nothing about the target's other addresses. */
void gb_probe_op_note_failure(gb_probe_op *op, uint8_t outcome);
/* Enters SETTLED. */
void gb_probe_op_settle(gb_probe_op *op, uint8_t outcome);
/* Enters KEPT, and turns the probe into a PROBE_PROOF that ends at `deadline`. */
void gb_probe_op_keep(gb_engine *e, gb_probe_op *op, gb_time_us deadline);
/* The probe that has dialled `link`, or NULL. */
gb_probe_op *gb_probe_op_find(const gb_engine *e, const gb_link *link);
/* The target, or NULL if this node does not know that generation of it. */
gb_peer *gb_probe_op_target(const gb_engine *e, const gb_probe_op *op);
/* Whether a dial has connected to the target's host, and waits for the WELCOME. */
bool gb_probe_op_is_connected(const gb_engine *e, const gb_probe_op *op);

/* ---- probe_dial.c ---------------------------------------------------------------------------- */

/* Makes the first dials. Enters DIALLING, QUEUED or PING_ONLY. */
void gb_probe_op_dial(gb_engine *e, gb_probe_op *op);
/* The same, but enters DEFERRED if a PING or a sibling's dial may save the connection. */
void gb_probe_op_dial_or_defer(gb_engine *e, gb_probe_op *op);
/* The time `dial_at` has come. */
void gb_probe_op_on_dial_due(gb_engine *e, gb_probe_op *op);

/* ---- probe_report.c -------------------------------------------------------------------------- */

/* Reports `outcome`, and closes the probe or enters KEPT. `newer` is the generation that belongs to
 * GB_PROBE_NEWER_GENERATION, or 0. */
void gb_probe_op_finish(gb_engine *e, gb_probe_op *op, uint8_t outcome, uint64_t newer);
/* Reports to the detector that a probe could not start. `helper` is empty for a direct probe. */
void gb_probe_report_not_started(gb_engine *e, gb_slice name, uint64_t generation, gb_slice helper);
/* Sends a PROBE-RESULT. */
void gb_probe_reply(gb_engine *e, gb_link *link, uint32_t request_id, uint8_t outcome,
                    uint64_t newer);

#endif
