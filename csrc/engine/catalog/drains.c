/* SPDX-License-Identifier: Apache-2.0 */
/* drains.c: see drains.h. */
#include "engine/catalog/drains.h"

#include "engine/catalog/by_name.h"
#include "engine/catalog/own.h"
#include "engine/catalog/service_tags.h"
#include "platform/alloc.h"
#include "platform/err_info.h"
#include "platform/forms.h"

typedef struct drain_rule {
    gb_slice key; /* its name */
    gb_list_node node;
    gb_list_node loose;
    gb_service_change change; /* GB_SERVICE_RESUME: an exception to a wider rule */
    uint8_t name[GB_INSTANCE_ID_SIZE_MAX];
    uint8_t reason[GB_INSTANCE_OUTPUT_SIZE_MAX];
} drain_rule;

static drain_rule *rule_of(gb_list_node *node)
{
    return GB_CONTAINER_OF(node, drain_rule, node);
}

void gb_drains_open(const gb_engine *e, gb_catalog *c)
{
    gb_list_init(&c->drains);
    gb_list_init(&c->loose_exceptions);
    for (int scope = GB_DRAIN_NODE; scope <= GB_DRAIN_INSTANCE; scope++) {
        gb_by_name_init(e, &c->drains_by_name[scope]);
    }
}

static drain_rule *find_rule(const gb_engine *e, int scope, gb_slice name)
{
    GB_ASSERT(scope <= GB_DRAIN_INSTANCE);
    return gb_by_name_find(e, &gb_catalog_of(e)->drains_by_name[scope], name);
}

static bool is_exception(const drain_rule *rule)
{
    return rule->change.kind == GB_SERVICE_RESUME;
}

static bool drains_service(const drain_rule *rule)
{
    return rule->change.scope == GB_DRAIN_SERVICE && !is_exception(rule);
}

static void free_rule(gb_engine *e, drain_rule *rule)
{
    gb_catalog *c = gb_catalog_of(e);
    c->drain_count--;
    c->drained_service_count -= drains_service(rule) ? 1 : 0;
    gb_by_name_remove(e, &c->drains_by_name[rule->change.scope], &rule->key);
    gb_list_remove(&rule->node);
    gb_list_remove(&rule->loose);
    gb_free(e->allocator, rule);
}

void gb_drains_note_absence(gb_engine *e, gb_slice id)
{
    drain_rule *rule = find_rule(e, GB_DRAIN_INSTANCE, id);
    if (rule != NULL && is_exception(rule)) {
        gb_list_move_back(&gb_catalog_of(e)->loose_exceptions, &rule->loose);
    }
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

static bool has_own_tag(const gb_engine *e, gb_slice service)
{
    gb_service_tags tags;
    return gb_service_tag_read(e->self, service, &tags) != NULL;
}

static bool knows_service(const gb_engine *e, gb_slice service)
{
    return gb_own_find_service(e, service) != NULL || has_own_tag(e, service) ||
           find_rule(e, GB_DRAIN_SERVICE, service) != NULL;
}

/* Decides whether the change is for the node, a service or an instance, and converts a service's
 * name to lower case. Returns false if the name matches none of them. */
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

/* Removes a narrower rule, which may be NULL. GB_SERVICE_ADD_DRAIN keeps narrower drains, but still
 * removes exceptions, so that the new drain covers every instance. */
static void override_rule(gb_engine *e, const gb_service_change *wider, drain_rule *rule)
{
    if (rule != NULL && (wider->kind != GB_SERVICE_ADD_DRAIN || is_exception(rule))) {
        free_rule(e, rule);
    }
}

/* The service of an absent instance is unknown, so the drain of any service ends its exception. */
static void end_loose_exceptions(gb_engine *e)
{
    GB_LIST_EACH_SAFE(node, next, &gb_catalog_of(e)->loose_exceptions)
    {
        drain_rule *rule = GB_CONTAINER_OF(node, drain_rule, loose);
        if (gb_own_find(e, rule->key) != NULL) {
            gb_list_remove(node);
        } else if (!has_own_tag(e, rule->key)) {
            free_rule(e, rule);
        }
    }
}

static void override_rules_in_service(gb_engine *e, const gb_service_change *change)
{
    const gb_own_service *service = gb_own_find_service(e, change->name);
    if (service != NULL) {
        GB_LIST_EACH(node, &service->instances)
        {
            override_rule(e, change, find_rule(e, GB_DRAIN_INSTANCE, gb_own_of_sibling(node)->id));
        }
    }
    /* An instance that is only a tag has the name of its service as its id. */
    if (gb_own_find(e, change->name) == NULL) {
        override_rule(e, change, find_rule(e, GB_DRAIN_INSTANCE, change->name));
    }
    if (change->kind != GB_SERVICE_RESUME) {
        end_loose_exceptions(e);
    }
}

static void override_narrower_rules(gb_engine *e, const gb_service_change *change)
{
    if (change->scope == GB_DRAIN_SERVICE) {
        override_rules_in_service(e, change);
    } else if (change->scope == GB_DRAIN_NODE) {
        GB_LIST_EACH_SAFE(node, next, &gb_catalog_of(e)->drains)
        {
            override_rule(e, change, rule_of(node));
        }
    }
}

static bool has_drain(const gb_engine *e, int scope, gb_slice name)
{
    const drain_rule *rule = find_rule(e, scope, name);
    return rule != NULL && !is_exception(rule);
}

static bool needs_rule(const gb_engine *e, const gb_service_change *change)
{
    if (change->kind != GB_SERVICE_RESUME) {
        return change->kind != GB_SERVICE_REMOVE_DRAIN;
    }
    if (has_drain(e, GB_DRAIN_NODE, gb_slice_from_str(""))) {
        return change->scope != GB_DRAIN_NODE;
    }
    if (change->scope != GB_DRAIN_INSTANCE) {
        return false;
    }
    /* The service of an absent instance is unknown, so any wider drain may cover it. */
    const gb_own_instance *own = gb_own_find(e, change->name);
    return own != NULL ? has_drain(e, GB_DRAIN_SERVICE, own->service->text)
                       : gb_catalog_of(e)->drained_service_count > 0;
}

/* Also reserves its place for link_rule. NULL: no memory. */
static drain_rule *allocate_rule(gb_engine *e, const gb_service_change *change)
{
    bool has_room = gb_by_name_reserve(&gb_catalog_of(e)->drains_by_name[change->scope]);
    drain_rule *rule = has_room ? gb_alloc_zeroed(e->allocator, sizeof *rule) : NULL;
    if (rule == NULL) {
        return NULL;
    }
    GB_ASSERT(change->name.len <= sizeof rule->name);
    if (change->name.len > 0) {
        memcpy(rule->name, change->name.base, change->name.len);
    }
    rule->key = gb_slice_make(rule->name, change->name.len);
    rule->change = (gb_service_change){.kind = change->kind == GB_SERVICE_RESUME ? GB_SERVICE_RESUME
                                                                                 : GB_SERVICE_DRAIN,
                                       .scope = change->scope,
                                       .name = rule->key,
                                       .output = gb_instance_line(change->output, rule->reason)};
    return rule;
}

static void link_rule(gb_engine *e, drain_rule *rule)
{
    gb_catalog *c = gb_catalog_of(e);
    gb_by_name_add(e, &c->drains_by_name[rule->change.scope], &rule->key);
    gb_list_push_back(&c->drains, &rule->node);
    c->drain_count++;
    c->drained_service_count += drains_service(rule) ? 1 : 0;
    if (rule->change.scope == GB_DRAIN_INSTANCE && gb_own_find(e, rule->key) == NULL) {
        gb_drains_note_absence(e, rule->key);
    }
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
    drain_rule *old = find_rule(e, change.scope, change.name);
    drain_rule *added = NULL;
    if (needs_rule(e, &change)) {
        if (old == NULL && c->drain_count >= GB_DRAINS_MAX && change.scope != GB_DRAIN_NODE) {
            return gb_err_info_set(info, GB_EKEYS, 0,
                                   "a node may have at most %d drains; resume the whole node",
                                   GB_DRAINS_MAX);
        }
        added = allocate_rule(e, &change);
        if (added == NULL) {
            return GB_ENOMEM;
        }
    }
    if (old != NULL) {
        free_rule(e, old);
    }
    if (change.kind != GB_SERVICE_REMOVE_DRAIN) {
        override_narrower_rules(e, &change);
    }
    if (added != NULL) {
        link_rule(e, added);
    }
    gb_own_outdate(e, change.scope, change.name);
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
    if (gb_catalog_of(e) == NULL || scope > GB_DRAIN_INSTANCE) {
        return;
    }
    const drain_rule *rule = find_rule(e, scope, name);
    if (rule != NULL) {
        visit(user, &rule->change);
    }
}

void gb_drains_check(const gb_engine *e)
{
    const gb_catalog *c = gb_catalog_of(e);
    uint32_t count = 0;
    uint32_t service_count = 0;
    GB_LIST_EACH(node, &c->drains)
    {
        const drain_rule *rule = rule_of(node);
        GB_ASSERT(find_rule(e, rule->change.scope, rule->key) == rule);
        GB_ASSERT(rule->change.scope != GB_DRAIN_NODE || !is_exception(rule));
        if (rule->change.scope == GB_DRAIN_INSTANCE && is_exception(rule)) {
            GB_ASSERT(gb_list_node_is_linked(&rule->loose) || gb_own_find(e, rule->key) != NULL);
        }
        count++;
        service_count += drains_service(rule) ? 1 : 0;
    }
    GB_ASSERT(count == c->drain_count && service_count == c->drained_service_count);
    GB_ASSERT(count <= GB_DRAINS_MAX + c->drains_by_name[GB_DRAIN_NODE].count);
}

void gb_drains_close(gb_engine *e)
{
    gb_catalog *c = gb_catalog_of(e);
    GB_LIST_EACH_SAFE(node, next, &c->drains)
    {
        free_rule(e, rule_of(node));
    }
    for (int scope = GB_DRAIN_NODE; scope <= GB_DRAIN_INSTANCE; scope++) {
        gb_hash_map_deinit(&c->drains_by_name[scope]);
    }
}
