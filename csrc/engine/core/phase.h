/* SPDX-License-Identifier: Apache-2.0 */
/* phase.h: the phases that an engine passes through, from its start to its stop. */
#ifndef GB_ENGINE_CORE_PHASE_H
#define GB_ENGINE_CORE_PHASE_H

#include <goferbroke/engine.h>

/* The phase only rises, so a comparison tells whether the engine has come that far. */
typedef enum gb_phase {
    PHASE_RUNNING,
    PHASE_DRAINING,          /* it finishes its calls, and its driver then begins the leave */
    PHASE_DRAINING_TO_LEAVE, /* it finishes its calls, and the flush then begins the leave */
    PHASE_LEAVING,           /* it has published its leave, and waits for acknowledgements */
    PHASE_STOPPING,          /* it must stop, which is safe only after the present event */
    PHASE_STOPPED,
} gb_phase;

/* Why the engine ends. The first cause stays: members that have heard of a leave must not see its
 * links end like those of a failed process. */
typedef enum gb_end_cause {
    END_NONE, /* before PHASE_LEAVING */
    END_LEAVE,
    END_REFUSAL, /* a cluster has rejected this node, or a newer process has taken its name */
} gb_end_cause;

/* The only way to change the phase and the cause of the end. It does nothing if the engine has
 * already come that far, because hosts repeat their commands and several peers may refuse a node.
 */
void gb_phase_advance(gb_engine *e, gb_phase phase);

#endif
