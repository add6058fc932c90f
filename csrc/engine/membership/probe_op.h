/* SPDX-License-Identifier: Apache-2.0 */
/* probe_op.h: the operations on one probe that probe.c offers to probe_indirect.c. */
#ifndef GB_ENGINE_MEMBERSHIP_PROBE_OP_H
#define GB_ENGINE_MEMBERSHIP_PROBE_OP_H

#include "engine/membership/probe.h"

static inline gb_probe_op *op_of(gb_list_node *node)
{
    return GB_CONTAINER_OF(node, gb_probe_op, node);
}

static inline gb_slice op_name(const gb_probe_op *op)
{
    return gb_slice_make(op->name, op->name_size);
}

gb_probe_op *gb_probe_op_open(gb_engine *e, gb_probe_kind kind, gb_slice name, uint64_t generation);
void gb_probe_op_finish(gb_engine *e, gb_probe_op *op, uint8_t outcome, uint64_t newer);
void gb_probe_tell_unreachable(gb_engine *e, gb_slice name, uint64_t generation, gb_slice helper);
void gb_probe_tell_asker(gb_engine *e, gb_link *link, uint32_t request_id, uint8_t outcome,
                         uint64_t newer);

#endif
