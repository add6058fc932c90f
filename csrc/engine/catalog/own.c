/* SPDX-License-Identifier: Apache-2.0 */
/* own.c: see own.h. */
#include "engine/catalog/own.h"

#include "engine/catalog/drains.h"
#include "engine/catalog/mirror.h"
#include "engine/catalog/service_tags.h"
#include "engine/replication/admission.h"
#include "platform/alloc.h"
#include "platform/err_info.h"
#include "platform/forms.h"
#include "platform/options.h"

gb_own_instance *gb_own_find(const gb_engine *e, gb_slice id)
{
    uint32_t hash = gb_catalog_hash(e, id);
    GB_LIST_EACH(node, &gb_catalog_of(e)->own)
    {
        gb_own_instance *own = gb_own_of(node);
        if (own->id_hash == hash && gb_slice_equal(gb_record_key(own->record), id)) {
            return own;
        }
    }
    return NULL;
}

static void free_own(gb_engine *e, gb_own_instance *own)
{
    gb_catalog_of(e)->own_count--;
    gb_list_remove(&own->node);
    gb_record_release(e->allocator, own->record);
    gb_free(e->allocator, own);
}

/* ---- Checks ---------------------------------------------------------------------------------- */

static gb_time_us grace_ends_at(const gb_instance_check *check, const gb_check_times *times)
{
    return check->health == GB_HEALTH_STARTING ? times->started_at + check->grace_ms * ENGINE_MS
                                               : 0;
}

static gb_time_us check_expires_at(const gb_instance_check *check, const gb_check_times *times)
{
    if (check->ttl_ms == 0 || check->health == GB_HEALTH_FAILING) {
        return GB_NO_TIME;
    }
    gb_time_us at = times->reported_at + check->ttl_ms * ENGINE_MS;
    return at > grace_ends_at(check, times) ? at : grace_ends_at(check, times);
}

static gb_instance_check *find_check(gb_instance_form *form, gb_slice id)
{
    for (uint32_t i = 0; i < form->instance.check_count; i++) {
        if (gb_slice_equal(form->checks[i].id, id)) {
            return &form->checks[i];
        }
    }
    return NULL;
}

static gb_err add_application_check(gb_instance_form *form, uint32_t ttl_ms, gb_err_info *info)
{
    gb_slice id = gb_slice_from_str(GB_CHECK_APPLICATION);
    if (ttl_ms == 0 && find_check(form, id) != NULL) {
        return GB_OK;
    }
    uint32_t at = form->instance.check_count++;
    if (at < GB_INSTANCE_CHECKS_MAX) { /* otherwise the count is refused */
        form->checks[at] = (gb_instance_check){
            .id = id, .kind = gb_slice_from_str(ttl_ms != 0 ? "ttl" : "report"), .ttl_ms = ttl_ms};
    }
    return gb_instance_validate(&form->instance, info);
}

/* ---- Publishing ------------------------------------------------------------------------------ */

static void judge_own(const gb_engine *e, gb_instance *in)
{
    in->health = GB_HEALTH_HEALTHY;
    in->output = gb_slice_from_str("");
    for (uint32_t i = 0; i < in->check_count; i++) {
        if (in->checks[i].health > in->health) {
            in->health = in->checks[i].health;
            in->output = in->checks[i].output;
        }
    }
    gb_slice reason;
    uint32_t drains = gb_drains_of(e, in->service, in->id, &reason);
    in->flags = drains | (in->port == 0 ? GB_INSTANCE_HAS_NO_PORT : 0);
    if (drains != 0 || gb_catalog_of(e)->is_leaving) {
        in->health = GB_HEALTH_DRAINING;
        in->output = reason;
    }
}

/* Writes the instance if it has changed. `form` may point into `own->record`, and is overwritten.
 */
static gb_err publish_own(gb_engine *e, gb_own_instance *own, gb_instance_form *form)
{
    gb_instance *in = &form->instance;
    judge_own(e, in);
    gb_slice group = gb_slice_from_str(GB_GROUP_INSTANCES);
    gb_record *encoded = gb_instance_encode(e->allocator, in);
    if (encoded == NULL) {
        return GB_ENOMEM;
    }
    const gb_record *old = gb_map_get(e->self, GB_LANE_SYSTEM, group, in->id);
    gb_slice value = gb_record_value(encoded);
    gb_err err = old != NULL && gb_slice_equal(gb_record_value(old), value)
                     ? GB_OK
                     : self_set(e, GB_LANE_SYSTEM, group, in->id, GB_VALUE_BYTES, value, 0);
    gb_record_release(e->allocator, encoded);
    if (err != GB_OK) {
        return err;
    }
    gb_record *record = gb_record_ref(gb_map_get(e->self, GB_LANE_SYSTEM, group, in->id));
    bool is_changed = record != own->record;
    gb_record_release(e->allocator, own->record);
    own->record = record;
    (void)gb_instance_decode(record, form);
    own->service = in->service;
    own->health = in->health;
    own->fits_tag = in->address.len == 0 && in->port != 0 && gb_service_fits_tag(in->service);
    own->expires_at = GB_NO_TIME;
    for (uint32_t i = 0; i < in->check_count; i++) {
        own->expires_at =
            earlier(own->expires_at, check_expires_at(&in->checks[i], &own->times[i]));
    }
    gb_catalog *c = gb_catalog_of(e);
    c->own_at = earlier(c->own_at, own->expires_at);
    if (is_changed) {
        gb_mirror_note(e, own);
    }
    return GB_OK;
}

/* ---- Changes --------------------------------------------------------------------------------- */

/* A result says nothing about another endpoint. */
static gb_err inherit_checks(const gb_own_instance *old, gb_own_instance *own,
                             gb_instance_form *form, gb_err_info *info)
{
    gb_instance_form before;
    (void)gb_instance_decode(old->record, &before);
    if (before.instance.port != form->instance.port ||
        !gb_slice_equal(before.instance.address, form->instance.address)) {
        return GB_OK;
    }
    const gb_instance_check *report = find_check(&before, gb_slice_from_str(GB_CHECK_APPLICATION));
    gb_err err =
        report != NULL && report->ttl_ms == 0 ? add_application_check(form, 0, info) : GB_OK;
    for (uint32_t i = 0; err == GB_OK && i < form->instance.check_count; i++) {
        const gb_instance_check *same = find_check(&before, form->checks[i].id);
        if (same != NULL) {
            form->checks[i].health = same->health;
            form->checks[i].output = same->output;
            own->times[i].started_at = old->times[same - before.checks].started_at;
        }
    }
    return err;
}

static gb_err replace_own(gb_engine *e, gb_instance_form *form, gb_err_info *info)
{
    gb_catalog *c = gb_catalog_of(e);
    gb_own_instance *old = gb_own_find(e, form->instance.id);
    if (old == NULL && c->own_count >= GB_INSTANCES_MAX) {
        return gb_err_info_set(info, GB_EKEYS, 0, "a node may have at most %d instances",
                               GB_INSTANCES_MAX);
    }
    size_t count = (size_t)form->instance.check_count + 1;
    gb_own_instance *own = gb_alloc_zeroed(e->allocator, sizeof *own + count * sizeof *own->times);
    if (own == NULL) {
        return GB_ENOMEM;
    }
    own->id_hash = gb_catalog_hash(e, form->instance.id);
    for (size_t i = 0; i < count; i++) {
        own->times[i] = (gb_check_times){e->now, e->now};
    }
    gb_map_exempt_system_lane(e->map);
    gb_err err = old != NULL ? inherit_checks(old, own, form, info) : GB_OK;
    err = err == GB_OK ? publish_own(e, own, form) : err;
    if (err != GB_OK) {
        gb_free(e->allocator, own);
        return err;
    }
    gb_list_push_back(&c->own, &own->node);
    c->own_count++;
    if (old != NULL) {
        gb_mirror_note(e, old);
        free_own(e, old);
    }
    return GB_OK;
}

gb_err gb_own_announce(gb_engine *e, const gb_instance *given, gb_err_info *info)
{
    gb_instance_form form;
    gb_instance *in = &form.instance;
    gb_err err = gb_options_copy(in, sizeof *in, given, GB_SIZE_THROUGH(gb_instance, health),
                                 "announce", info);
    if (err != GB_OK) {
        return err;
    }
    gb_service_name name;
    if (gb_service_name_read(in->service, &name)) {
        in->service = gb_service_name_text(&name);
    }
    in->id = in->id.len > 0 ? in->id : in->service;
    in->weight = in->weight != 0 ? in->weight : 1;
    in->warning_weight = in->warning_weight != 0 ? in->warning_weight : in->weight;
    err = gb_instance_validate(in, info);
    if (err != GB_OK) {
        return err;
    }
    uint8_t outputs[GB_INSTANCE_CHECKS_MAX][GB_INSTANCE_OUTPUT_SIZE_MAX];
    for (uint32_t i = 0; i < in->check_count; i++) {
        form.checks[i] = in->checks[i];
        form.checks[i].output = gb_instance_line(in->checks[i].output, outputs[i]);
    }
    in->checks = form.checks;
    err = in->ttl_ms != 0 ? add_application_check(&form, in->ttl_ms, info) : GB_OK;
    return err == GB_OK ? replace_own(e, &form, info) : err;
}

/* To the check `id`, or to all with a TTL. Returns whether there was one. */
static bool apply_report(const gb_engine *e, gb_own_instance *own, gb_instance_form *form,
                         const gb_instance_check *report)
{
    bool is_found = false;
    for (uint32_t i = 0; i < form->instance.check_count; i++) {
        gb_instance_check *check = &form->checks[i];
        if (report->id.len > 0 ? !gb_slice_equal(check->id, report->id) : check->ttl_ms == 0) {
            continue;
        }
        is_found = true;
        own->times[i].reported_at = e->now;
        if (report->health == GB_HEALTH_STARTING) {
            own->times[i].started_at = e->now;
        }
        if (check->health != report->health && (report->health != GB_HEALTH_FAILING ||
                                                e->now >= grace_ends_at(check, &own->times[i]))) {
            check->health = report->health;
            check->output = report->output;
        }
    }
    return is_found;
}

gb_err gb_own_report(gb_engine *e, gb_own_instance *own, const gb_service_change *report,
                     gb_err_info *info)
{
    if (report->health > GB_HEALTH_FAILING) {
        return gb_err_info_set(info, GB_EINVAL, 0,
                               "expected the state healthy, warning, starting or failing");
    }
    uint8_t line[GB_INSTANCE_OUTPUT_SIZE_MAX];
    gb_instance_check result = {.id = report->check,
                                .health = report->health,
                                .output = gb_instance_line(report->output, line)};
    gb_instance_form form;
    (void)gb_instance_decode(own->record, &form);
    if (!apply_report(e, own, &form, &result)) {
        char shown[GB_SHOWN_SIZE];
        gb_err err = result.id.len == 0 ? add_application_check(&form, 0, info)
                                        : gb_err_info_set(info, GB_ENOTFOUND, 0,
                                                          "the instance has no check \"%s\"",
                                                          gb_form_show(result.id, shown));
        if (err != GB_OK) {
            return err;
        }
        result.id = gb_slice_from_str(GB_CHECK_APPLICATION);
        (void)apply_report(e, own, &form, &result);
    }
    return publish_own(e, own, &form);
}

gb_err gb_own_withdraw(gb_engine *e, gb_own_instance *own)
{
    if (self_delete(e, GB_LANE_SYSTEM, gb_record_group(own->record), gb_record_key(own->record)) ==
        GB_ENOMEM) {
        return GB_ENOMEM;
    }
    gb_mirror_note(e, own);
    free_own(e, own);
    return GB_OK;
}

static gb_err refresh_own(gb_engine *e, gb_own_instance *own)
{
    gb_instance_form form;
    (void)gb_instance_decode(own->record, &form);
    for (uint32_t i = 0; i < form.instance.check_count; i++) {
        if (e->now >= check_expires_at(&form.checks[i], &own->times[i])) {
            form.checks[i].health = GB_HEALTH_FAILING;
            form.checks[i].output = gb_slice_from_str("no report within the TTL");
        }
    }
    return publish_own(e, own, &form);
}

void gb_own_work(gb_engine *e)
{
    gb_catalog *c = gb_catalog_of(e);
    if (!c->is_own_outdated && e->now < c->own_at) {
        return;
    }
    c->own_at = GB_NO_TIME;
    GB_LIST_EACH(node, &c->own)
    {
        gb_own_instance *own = gb_own_of(node);
        if ((c->is_own_outdated || e->now >= own->expires_at) && refresh_own(e, own) != GB_OK) {
            own->expires_at = e->now + ENGINE_RETRY;
        }
        c->own_at = earlier(c->own_at, own->expires_at);
    }
    c->is_own_outdated = false;
}

void gb_own_close(gb_engine *e)
{
    GB_LIST_EACH_SAFE(node, next, &gb_catalog_of(e)->own)
    {
        free_own(e, gb_own_of(node));
    }
}
