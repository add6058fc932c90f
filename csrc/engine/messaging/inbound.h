/* SPDX-License-Identifier: Apache-2.0 */
/* inbound.h: calls that reach this node: passing them on, delivering them, returning answers. */
#ifndef GB_ENGINE_MESSAGING_INBOUND_H
#define GB_ENGINE_MESSAGING_INBOUND_H

#include "engine/messaging/state.h"

typedef struct gb_branch {
    uint64_t link; /* 0 once the branch has ended */
    uint32_t slot;
} gb_branch;

/* One call. It is active while it runs here or a branch is open. If it was delivered, it then
 * stays in the history. */
typedef struct gb_inbound {
    gb_list_node node; /* in `active` or `history` */
    uint64_t id;       /* a hash of instance and number; the host's name for it */
    uint64_t instance;
    uint64_t number;
    uint8_t kind;
    bool is_active;
    bool is_delivered;
    bool is_running;
    bool is_reserved; /* it is for the driver; see gb_engine_reserve_topic */
    gb_time_us deadline;

    /* Of the latest attempt. */
    uint32_t attempt;
    uint32_t target;
    uint64_t parent; /* a link; 0: this node is the caller */
    gb_branch *branches;
    uint32_t branch_count;
    uint32_t open_count; /* of the branches */
    gb_out held;         /* answers that wait to be merged with more */
    gb_time_us held_until;

    size_t payload_size; /* counted in `running_bytes` */
    gb_err code;         /* the outcome, once it is delivered and no longer runs */
    gb_slice answer;     /* owned, while in `kept` */
    gb_list_node kept_node;

    gb_slice caller;
    uint64_t generation;
    gb_slice group; /* of a receipt, like the next two */
    gb_slice key;
    uint64_t version;
    struct gb_blob *list; /* the further keys of a receipt, until it has an outcome */
    size_t list_offset;   /* this node has the keys before it */
    uint8_t bytes[];
} gb_inbound;

void inbound_init(gb_engine *e, gb_messaging *m);
void inbound_deinit(gb_engine *e);
/* `parent` is NULL for this node's own call, whose route has no children. Returns false without
 * memory. */
bool inbound_call(gb_engine *e, gb_link *parent, const gb_call_message *message);
/* ANSWERS or BROKEN from a branch of another node's call. */
void inbound_from_branch(gb_engine *e, const gb_link *link, const gb_call_message *message);
void inbound_cancel(gb_engine *e, const gb_call_message *message);
void inbound_link_lost(gb_engine *e, const gb_link *link);
/* Handles deadlines, held answers, receipts and dead callers, and sets the next wake-up. */
void inbound_work(gb_engine *e);
void inbound_answer(gb_engine *e, uint64_t id, gb_err code, gb_slice payload);
gb_err inbound_serve(gb_engine *e, gb_slice topic, bool is_served);

#endif
