/* SPDX-License-Identifier: Apache-2.0 */
/* probe.h: probes that test whether a member is alive. */
#ifndef GB_ENGINE_MEMBERSHIP_PROBE_H
#define GB_ENGINE_MEMBERSHIP_PROBE_H

#include <goferbroke/engine.h>

#include "engine/core/link.h"
#include "engine/core/peer.h"
#include "platform/list.h"

typedef enum gb_probe_kind {
    PROBE_LOCAL,    /* our detector asked */
    PROBE_FOR_PEER, /* another node asked */
    PROBE_REMOTE,   /* we asked another node */
    PROBE_TAKEOVER, /* is the incumbent of a name still there? */
    PROBE_PROOF,    /* does its address work at all? Nobody waits for the answer */
    PROBE_SELF,     /* we asked another node whether a later life of ours answers */
    PROBE_FOR_HOST, /* gb_node_dial asked; the detector does not hear of it */
} gb_probe_kind;

typedef struct gb_probe_op {
    gb_list_node node;
    uint64_t no;
    gb_probe_kind kind;
    uint64_t generation;
    uint64_t link; /* who asked, whom we asked (0: not linked yet), or the link that is held */
    uint32_t helper_slot; /* whom we asked */
    uint64_t helper_generation;
    uint32_t request_id; /* of the PROBE frame */
    uint64_t ping_link;  /* PROBE_TAKEOVER over an open link */
    uint32_t ping_no;
    uint32_t dial_count; /* still under way */
    uint32_t redials_left;
    gb_time_us redial_at;    /* GB_NO_TIME: no further dial is planned */
    bool is_refused_only;    /* every dial so far was refused */
    uint8_t settled_outcome; /* what the address that answered before has shown, if is_settled */
    bool is_settled;         /* the other addresses need not be awaited */
    bool has_dialled;        /* at least once */
    bool is_waiting;         /* not dialled yet, for want of a place among our dials */
    bool is_deferred;        /* not dialled yet, because a PING or another dial may answer it */
    bool has_other;          /* somebody else answered */
    bool is_answered;        /* whom we asked has answered */
    bool is_reserved;        /* PROBE_FOR_HOST: see gb_engine_dial */
    gb_time_us begun_at;     /* when it was dialled first */
    gb_time_us timeout_us;   /* of each dial */
    uint64_t newer_generation;
    gb_time_us deadline;
    struct gb_probe_refusal *refusal; /* PROBE_FOR_HOST: the first dial that TLS refused */
    uint8_t name_size;
    uint8_t name[GB_NAME_SIZE_MAX];
} gb_probe_op;

/* Dial (name, generation) afresh for the host's detector; timeout 0: probe_timeout_us. */
void probe_local(gb_engine *e, gb_slice name, uint64_t generation, gb_time_us timeout_us);
/* As probe_local, but the result is GB_EVENT_DIAL_RESULT. False if there is no room for it. */
bool probe_for_host(gb_engine *e, gb_slice name, uint64_t generation, gb_time_us timeout_us,
                    bool is_reserved);
/* How long a dial of a probe may take to connect. */
gb_time_us probe_timeout(gb_engine *e, const gb_link *link);
/* Dial (name, generation) afresh for others. `request_id` and `link` as the kind says. */
void probe_dial(gb_engine *e, gb_probe_kind kind, gb_slice name, uint64_t generation, uint64_t link,
                uint32_t request_id);
/* Is the life of `peer` still there? Over its link where there is one, else by dialling. */
void probe_takeover(gb_engine *e, gb_link *held, gb_peer *incumbent);
/* Ask the peer of `link` whether somebody is there. */
void probe_ask(gb_engine *e, gb_probe_kind kind, gb_link *link, gb_slice name, uint64_t generation);
/* The same for the host's detector, of a member that may have to be dialled first. */
void probe_through(gb_engine *e, gb_peer *helper, gb_slice name, uint64_t generation);
/* There is a link to a peer: what it was to be asked. */
void probe_helper_linked(gb_engine *e, gb_link *link);
void probe_requested(gb_engine *e, gb_link *link, const gb_frame *frame);
void probe_result(gb_engine *e, gb_link *link, const gb_frame *frame);
void probe_pong(gb_engine *e, gb_link *link, uint32_t request_id);
/* A dialled probe link met somebody (hello != NULL), or failed. */
void probe_dial_ended(gb_engine *e, gb_link *link, const gb_hello *hello, uint8_t cause);
/* TLS has refused `link`. If it is a dial of probe_for_host, the result will say so. Returns
 * whether that dial is reserved. */
bool probe_dial_refused(gb_engine *e, const gb_link *link, uint8_t reason, gb_slice text);
#ifdef GB_PLANTED_BUGS
/* The planted bug that takes a connect for an answer. */
void probe_planted_answer(gb_engine *e, gb_link *link);
#else
static inline void probe_planted_answer(gb_engine *e, gb_link *link)
{
    (void)e;
    (void)link;
}
#endif
/* A link that a probe depended on is gone. */
void probe_link_lost(gb_engine *e, uint64_t link);
gb_time_us probe_due(gb_engine *e);
void probe_deinit(gb_engine *e);

#endif
