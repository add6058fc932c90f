/* SPDX-License-Identifier: Apache-2.0 */
/* flow.h: flow control: the rates at which local changes are offered and admitted. */
#ifndef GB_ENGINE_REPLICATION_FLOW_H
#define GB_ENGINE_REPLICATION_FLOW_H

#include <goferbroke/engine.h>

#include "engine/core/link.h"

void flow_init(gb_engine *e);
/* After a change of settings from `before`. */
void flow_configure(gb_engine *e, const gb_engine_settings *before);
/* The greatest tau. */
uint64_t flow_ceiling(const gb_engine *e);
/* What this node wants to admit. */
uint64_t flow_rho(const gb_engine *e);
/* A change was offered. */
void flow_offered(gb_engine *e);
/* An interval is over: rates are measured. */
void flow_round(gb_engine *e);
/* Default mode: tau follows the links. Returns when to look again. */
gb_time_us flow_judge(gb_engine *e);
/* Pacing begins or ends. */
void flow_switch(gb_engine *e);
/* Paper's mode: a message of deltas is composed, of so many that there are. */
void flow_composed(gb_engine *e, uint64_t available);
/* How much the asker should have of what both have together. */
uint64_t flow_share(const gb_load *asker, const gb_load *answerer);
/* Tell our load in a request on `link`. false: we are not paced, or another request is out. */
bool flow_ask(gb_engine *e, const gb_link *link, gb_load *load);
/* Answer: `ours->moved` is taken off our tau. */
void flow_answer(gb_engine *e, const gb_load *theirs, gb_load *ours);
/* The answer came. */
void flow_moved(gb_engine *e, const gb_link *link, int64_t moved);
void flow_link_lost(gb_engine *e, const gb_link *link);

#endif
