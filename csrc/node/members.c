/* SPDX-License-Identifier: Apache-2.0 */
/* members.c: the list of members, which the loop publishes and any thread reads. */
#include "node/members.h"

#include "engine/driver.h"
#include "runtime/loop/cancel.h"
#include "state/map.h"

/* ---- Publishing ------------------------------------------------------------------------------ */

static gb_err replace_members(gb_node *node)
{
    gb_member_list *members;
    gb_err err = gb_member_list_open(node->allocator, node->engine, atomic_load(&node->members),
                                     gb_member_network_type, &members);
    if (err != GB_OK) {
        return err;
    }
    gb_member_list *before = atomic_exchange(&node->members, members);
    if (before != NULL) {
        gb_epoch_retire(&node->epoch, gb_member_list_release, before);
    }
    return GB_OK;
}

/* A participant's values can arrive before the record that makes it a member. */
static bool has_unlisted_values(const gb_node *node)
{
    for (uint32_t slot = 0; slot < gb_map_slot_end(node->map); slot++) {
        const gb_participant *participant = gb_map_at(node->map, slot);
        gb_member member;
        if (participant != NULL && gb_map_version(participant, GB_LANE_USER) > 0 &&
            !gb_engine_member_in(node->engine, slot, &member)) {
            return true;
        }
    }
    return false;
}

gb_err gb_node_refresh_members(gb_node *node, void *unused, gb_time_us now)
{
    (void)unused;
    (void)now;
    /* A host that watches no values cannot miss any. */
    node->has_unlisted_values =
        node->is_watching && (node->has_unlisted_values || has_unlisted_values(node));
    return replace_members(node);
}

void gb_node_publish_members(gb_node *node)
{
    node->is_members_dirty = replace_members(node) != GB_OK;
}

/* ---- Reading --------------------------------------------------------------------------------- */

static gb_member_list *acquire_members(gb_node *node)
{
    _Atomic uint32_t *section = gb_epoch_enter(&node->epoch);
    gb_member_list *members = gb_member_list_ref(atomic_load(&node->members));
    gb_epoch_exit(section);
    return members;
}

void gb_node_members(gb_node *node, bool (*visit)(void *user, const gb_member *member), void *user)
{
    GB_DEFER_CANCEL();
    if (gb_node_is_inherited(node)) {
        return;
    }
    gb_member_list *members = acquire_members(node);
    const gb_member *member;
    for (uint32_t at = 0; (member = gb_member_list_next(members, &at)) != NULL;) {
        if (!visit(user, member)) {
            break;
        }
    }
    gb_member_list_release(node->allocator, members);
}

gb_err gb_node_member(gb_node *node, gb_slice name,
                      void (*visit)(void *user, const gb_member *member), void *user)
{
    GB_DEFER_CANCEL();
    if (gb_node_is_inherited(node)) {
        return GB_ECLOSED;
    }
    gb_member_list *members = acquire_members(node);
    const gb_member *member = gb_member_list_find(members, name);
    gb_err err = member == NULL ? GB_EUNKNOWN_NODE : GB_OK;
    if (err == GB_OK) {
        visit(user, member);
    }
    gb_member_list_release(node->allocator, members);
    return err;
}

uint32_t gb_bridge_alive_count(gb_node *node)
{
    gb_member_list *members = acquire_members(node);
    uint32_t count = members->alive_count;
    gb_member_list_release(node->allocator, members);
    return count;
}
