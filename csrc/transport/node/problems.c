/* SPDX-License-Identifier: Apache-2.0 */
/* problems.c: gives the problem list the facts about a node. */
#include "transport/node/node.h"

gb_err gb_node_problems(gb_node *node, bool (*visit)(void *user, const gb_problem *problem),
                        void *user)
{
    return gb_problems_visit(&node->problems, visit, user);
}
