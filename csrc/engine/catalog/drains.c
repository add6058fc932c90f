/* SPDX-License-Identifier: Apache-2.0 */
/* drains.c: see drains.h. */
#include "engine/catalog/drains.h"

#include "engine/catalog/own.h"
#include "engine/catalog/service_tags.h"
#include "platform/alloc.h"
#include "platform/err_info.h"
#include "platform/forms.h"

typedef struct drain_rule {
    gb_list_node node;
    gb_service_change change; /* GB_SERVICE_RESUME: an exception to a wider rule */
    uint8_t name[GB_INSTANCE_ID_SIZE_MAX];
    uint8_t reason[GB_INSTANCE_OUTPUT_SIZE_MAX];
} drain_rule;

static drain_rule *rule_of(gb_list_node *node)
{
    return GB_CONTAINER_OF(node, drain_rule, node);
}

static drain_rule *find_rule(const gb_engine *e, int scope, gb_slice name)
{
    GB_LIST_EACH(node, &gb_catalog_of(e)->drains)
    {
        if (rule_of(node)->change.scope == scope &&
            gb_slice_equal(rule_of(node)->change.name, name)) {
            return rule_of(node);
        }
    }
    return NULL;
}

static void free_rule(gb_engine *e, drain_rule *rule)
{
    gb_catalog_of(e)->drain_count--;
    gb_list_remove(&rule->node);
    gb_free(e->allocator, rule);
}

uint32_t gb_drains_of(const gb_engine *e, gb_slice service, gb_slice id, gb_slice *reason)
{
    const gb_slice names[] = {gb_slice_from_str(""), service, id};
    uint32_t flags = 0;
    *reason = gb_slice_from_str("");
    for (int scope = GB_DRAIN_NODE; scope <= GB_DRAIN_INSTANCE; scope++) {
        const drain_rule *rule = find_rule(e, scope, names[scope]);
        if (rule != NULL) {
            flags |= scope == GB_DRAIN_NODE ? GB_INSTANCE_IS_NODE_DRAINED : GB_INSTANCE_IS_DRAINED;
            flags = rule->change.kind == GB_SERVICE_RESUME ? 0 : flags;
            *reason = rule->change.output;
        }
    }
    return flags;
}

/* An instance that is only a tag has the name of its service as its id. */
static gb_slice service_of_id(const gb_engine *e, gb_slice id)
{
    const gb_own_instance *own = gb_own_find(e, id);
    return own != NULL ? own->service : id;
}

static bool has_own_tag(const gb_engine *e, gb_slice service)
{
    gb_service_tags tags;
    return gb_service_tag_read(e->self, service, &tags) != NULL;
}

static bool knows_service(const gb_engine *e, gb_slice service)
{
    GB_LIST_EACH(node, &gb_catalog_of(e)->own)
    {
        if (gb_slice_equal(gb_own_of(node)->service, service)) {
            return true;
        }
    }
    return has_own_tag(e, service) || find_rule(e, GB_DRAIN_SERVICE, service) != NULL;
}

/* Settles the scope, and the case of a service's name. False if the name fits nothing. */
static bool resolve_target(const gb_engine *e, gb_service_change *change, gb_service_name *memory)
{
    gb_slice name = change->name;
    bool is_named = change->scope == GB_DRAIN_NAMED;
    if (name.len == 0) {
        change->scope = is_named ? GB_DRAIN_NODE : change->scope;
        return change->scope == GB_DRAIN_NODE;
    }
    if (gb_service_name_read(name, memory) &&
        (is_named ? knows_service(e, gb_service_name_text(memory))
                  : change->scope == GB_DRAIN_SERVICE)) {
        change->scope = GB_DRAIN_SERVICE;
        change->name = gb_service_name_text(memory);
        return true;
    }
    if (is_named &&
        (gb_own_find(e, name) != NULL || find_rule(e, GB_DRAIN_INSTANCE, name) != NULL)) {
        change->scope = GB_DRAIN_INSTANCE;
    }
    return change->scope == GB_DRAIN_INSTANCE && name.len <= GB_INSTANCE_ID_SIZE_MAX;
}

static bool replaces_rule(const gb_engine *e, const gb_service_change *change,
                          const gb_service_change *rule)
{
    if (rule->scope <= change->scope) {
        return rule->scope == change->scope && gb_slice_equal(rule->name, change->name);
    }
    /* No exception outlasts a change of the wider rule, or a new drain would miss an instance. */
    bool is_wide = change->kind == GB_SERVICE_DRAIN || change->kind == GB_SERVICE_RESUME ||
                   (change->kind == GB_SERVICE_ADD_DRAIN && rule->kind == GB_SERVICE_RESUME);
    bool may_be_exception = change->kind != GB_SERVICE_RESUME && rule->kind == GB_SERVICE_RESUME &&
                            gb_own_find(e, rule->name) == NULL && !has_own_tag(e, rule->name);
    return is_wide && (change->scope == GB_DRAIN_NODE || may_be_exception ||
                       gb_slice_equal(service_of_id(e, rule->name), change->name));
}

static bool needs_rule(const gb_engine *e, const gb_service_change *change)
{
    if (change->kind != GB_SERVICE_RESUME) {
        return change->kind != GB_SERVICE_REMOVE_DRAIN;
    }
    /* The service of an absent instance is unknown, so any wider drain may cover it. */
    GB_LIST_EACH(node, &gb_catalog_of(e)->drains)
    {
        const gb_service_change *rule = &rule_of(node)->change;
        if (rule->kind == GB_SERVICE_DRAIN && rule->scope < change->scope &&
            (replaces_rule(e, rule, change) || gb_own_find(e, change->name) == NULL)) {
            return true;
        }
    }
    return false;
}

gb_err gb_drains_change(gb_engine *e, gb_service_change change, gb_err_info *info)
{
    gb_catalog *c = gb_catalog_of(e);
    gb_service_name service;
    if (!resolve_target(e, &change, &service)) {
        char shown[GB_SHOWN_SIZE];
        return gb_err_info_set(info, GB_ENOTFOUND, 0, "this node has no service or instance \"%s\"",
                               gb_form_show(change.name, shown));
    }
    drain_rule *added = NULL;
    if (needs_rule(e, &change)) {
        if (c->drain_count >= GB_DRAINS_MAX && change.scope != GB_DRAIN_NODE) {
            return gb_err_info_set(info, GB_EKEYS, 0,
                                   "a node may have at most %d drains; resume the whole node",
                                   GB_DRAINS_MAX);
        }
        added = gb_alloc_zeroed(e->allocator, sizeof *added);
        if (added == NULL) {
            return GB_ENOMEM;
        }
        if (change.name.len > 0) {
            memcpy(added->name, change.name.base, change.name.len);
        }
        added->change = (gb_service_change){
            .kind = change.kind == GB_SERVICE_RESUME ? GB_SERVICE_RESUME : GB_SERVICE_DRAIN,
            .scope = change.scope,
            .name = gb_slice_make(added->name, change.name.len),
            .output = gb_instance_line(change.output, added->reason)};
    }
    GB_LIST_EACH_SAFE(node, next, &c->drains)
    {
        if (replaces_rule(e, &change, &rule_of(node)->change)) {
            free_rule(e, rule_of(node));
        }
    }
    if (added != NULL) {
        gb_list_push_back(&c->drains, &added->node);
        c->drain_count++;
    }
    c->is_own_outdated = true;
    c->have_tags_changed = true;
    return GB_OK;
}

void gb_catalog_visit_drains(const gb_engine *e, gb_drain_visitor *visit, void *user)
{
    const gb_catalog *c = gb_catalog_of(e);
    for (int scope = GB_DRAIN_NODE; c != NULL && scope <= GB_DRAIN_INSTANCE; scope++) {
        GB_LIST_EACH(node, &c->drains)
        {
            if (rule_of(node)->change.scope == scope) {
                visit(user, &rule_of(node)->change);
            }
        }
    }
}

void gb_catalog_find_drain(const gb_engine *e, uint8_t scope, gb_slice name,
                           gb_drain_visitor *visit, void *user)
{
    const drain_rule *rule = gb_catalog_of(e) != NULL ? find_rule(e, scope, name) : NULL;
    if (rule != NULL) {
        visit(user, &rule->change);
    }
}

void gb_drains_close(gb_engine *e)
{
    GB_LIST_EACH_SAFE(node, next, &gb_catalog_of(e)->drains)
    {
        free_rule(e, rule_of(node));
    }
}
