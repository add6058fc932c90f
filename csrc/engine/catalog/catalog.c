/* SPDX-License-Identifier: Apache-2.0 */
/* catalog.c: see catalog.h. */
#include "engine/catalog/catalog.h"

#include "engine/catalog/drains.h"
#include "engine/catalog/lost.h"
#include "engine/catalog/mirror.h"
#include "engine/catalog/snapshot.h"
#include "engine/catalog/sources.h"
#include "engine/membership/self.h"
#include "engine/replication/admission.h"
#include "platform/alloc.h"
#include "platform/err_info.h"
#include "platform/forms.h"

#include <stdio.h>

static gb_catalog *open_catalog(gb_engine *e)
{
    gb_catalog *c = gb_catalog_of(e);
    if (c != NULL) {
        return c;
    }
    c = gb_alloc_zeroed(e->allocator, sizeof *c);
    if (c != NULL) {
        gb_list_init(&c->changed);
        gb_catalog_sources_open(e, c);
        gb_lost_open(c);
        gb_own_open(e, c);
        gb_drains_open(e, c);
        e->catalog.marks = &c->marks;
        atomic_store_explicit(&e->catalog.state, c, memory_order_release);
        gb_sources_mark_all(e);
    }
    return c;
}

void gb_catalog_close(gb_engine *e)
{
    if (gb_catalog_of(e) != NULL) {
        gb_own_close(e);
        gb_drains_close(e);
        gb_catalog_sources_close(e);
        gb_lost_close(e);
        gb_index_close(e);
        gb_free(e->allocator, gb_catalog_of(e));
        e->catalog.marks = NULL;
    }
}

void gb_catalog_check(const gb_engine *e)
{
    if (gb_catalog_of(e) != NULL) {
        gb_own_check(e);
        gb_drains_check(e);
        gb_mirror_check(e);
        gb_lost_check(e);
        gb_catalog_sources_check(e);
    }
}

static gb_err publish_all(gb_engine *e, const gb_catalog *c)
{
    gb_err err = self_publish_kept(e);
    if (err == GB_OK) {
        gb_own_work(e);
        err = gb_mirror_work(e);
    }
    if (err == GB_OK && !e->own.is_introduced && c->own_by_id.count > 0) {
        char count[16];
        (void)snprintf(count, sizeof count, "%u", (unsigned)c->own_by_id.count);
        err = self_set_fact(e, gb_slice_from_str(GB_CATALOG_GROUP),
                            gb_slice_from_str(GB_CATALOG_COUNT), gb_slice_from_str(count));
    }
    return err;
}

void gb_catalog_work(gb_engine *e)
{
    gb_catalog *c = open_catalog(e);
    engine_unplan(e, JOB_CATALOG);
    if (c == NULL) {
        engine_plan(e, JOB_CATALOG, e->now + ENGINE_RETRY);
        e->catalog.is_dirty = false;
        return;
    }
    if (!engine_is_leaving(e)) {
        gb_err err = publish_all(e, c);
        engine_plan(e, JOB_CATALOG, err == GB_OK ? gb_own_due_at(c) : e->now + ENGINE_RETRY);
    }
    gb_sources_work(e);
    gb_lost_work(e);
    gb_index_report(e);
    engine_plan(e, JOB_CATALOG, c->lost_sweep_at);
    engine_plan(e, JOB_CATALOG, c->sources_at);
}

/* ---- Changes --------------------------------------------------------------------------------- */

static bool is_restart_announced(const gb_engine *e)
{
    const gb_record *restart = gb_catalog_fact(e->self, GB_CATALOG_RESTART);
    return restart != NULL && !gb_record_is_tombstone(restart);
}

static gb_err change_restart(gb_engine *e, const gb_service_change *change, gb_err_info *info)
{
    gb_slice group = gb_slice_from_str(GB_CATALOG_GROUP);
    gb_slice key = gb_slice_from_str(GB_CATALOG_RESTART);
    if (change->kind == GB_SERVICE_CANCEL_RESTART) {
        return is_restart_announced(e) ? self_delete(e, GB_LANE_MEMBERSHIP, group, key) : GB_OK;
    }
    if (change->grace_ms == 0 || change->grace_ms > GB_RESTART_GRACE_MAX_MS) {
        return gb_err_info_set(info, GB_EINVAL, 0, "the grace must be from 1 ms to 5 minutes");
    }
    char grace[16];
    (void)snprintf(grace, sizeof grace, "%u", (unsigned)change->grace_ms);
    return self_set(e, GB_LANE_MEMBERSHIP, group, key, GB_VALUE_STRING, gb_slice_from_str(grace),
                    0);
}

static gb_err change_instance(gb_engine *e, const gb_service_change *change, gb_err_info *info)
{
    gb_own_instance *own = gb_own_find(e, change->name);
    gb_service_name name;
    if (own == NULL && gb_service_name_read(change->name, &name)) {
        /* The default id is in lower case, however the host spells the service. */
        own = gb_own_find(e, gb_service_name_text(&name));
        own = own != NULL && gb_slice_equal(own->service->text, gb_service_name_text(&name)) ? own
                                                                                             : NULL;
    }
    if (own == NULL) {
        char shown[GB_SHOWN_SIZE];
        return gb_err_info_set(info, GB_ENOTFOUND, 0, "this node has announced no instance \"%s\"",
                               gb_form_show(change->name, shown));
    }
    return change->kind == GB_SERVICE_WITHDRAW ? gb_own_withdraw(e, own)
                                               : gb_own_report(e, own, change, info);
}

static gb_err apply_change(gb_engine *e, const gb_service_change *change, gb_err_info *info)
{
    gb_catalog *c = open_catalog(e);
    if (c == NULL || self_publish_kept(e) != GB_OK) {
        return GB_ENOMEM;
    }
    switch (change->kind) {
    case GB_SERVICE_ANNOUNCE:
        return c->is_leaving || e->phase >= PHASE_DRAINING
                   ? GB_ECLOSED
                   : gb_own_announce(e, change->instance, info);
    case GB_SERVICE_WITHDRAW:
    case GB_SERVICE_REPORT:
        return change_instance(e, change, info);
    case GB_SERVICE_RESTART:
    case GB_SERVICE_CANCEL_RESTART:
        return c->is_leaving ? GB_ECLOSED : change_restart(e, change, info);
    case GB_SERVICE_LEAVE:
        c->is_leaving = !is_restart_announced(e);
        gb_own_outdate(e, GB_DRAIN_NODE, gb_slice_from_str(""));
        return GB_OK;
    default:
        return gb_drains_change(e, *change, info);
    }
}

gb_err gb_catalog_change(gb_engine *e, gb_time_us now, const gb_service_change *change,
                         gb_err_info *info)
{
    engine_at(e, now);
    gb_err_info_clear(info);
    if (change->kind == GB_SERVICE_LEAVE && gb_catalog_of(e) == NULL) {
        return GB_OK;
    }
    gb_err err = engine_is_ending(e) ? GB_ECLOSED : apply_change(e, change, info);
    if (err == GB_OK) {
        gb_catalog_work(e);
    } else if (info != NULL && info->text[0] == '\0') {
        (void)gb_err_info_set(info, err, 0, "%s",
                              err == GB_ECLOSED ? "the node is leaving" : gb_strerror(err));
    }
    return err;
}

void gb_catalog_hand_over(gb_engine *e)
{
    if (is_restart_announced(e)) {
        /* Refute any false death from a partition. Members would otherwise count the grace from
         * that death, and not from this leave. */
        gb_self_set_incarnation(e, e->own.incarnation + 1);
    }
    gb_catalog *c = gb_catalog_of(e);
    if (c == NULL || !c->is_leaving) {
        return;
    }
    GB_LIST_EACH_SAFE(node, next, &c->own)
    {
        (void)gb_own_withdraw(e, gb_own_of(node)); /* the leave withdraws it in any case */
    }
}

gb_err gb_catalog_inherit(gb_engine *e, gb_time_us now, gb_slice snapshot)
{
    engine_at(e, now);
    if (engine_is_ending(e)) {
        return GB_ECLOSED;
    }
    if (snapshot.len == 0) {
        return GB_OK;
    }
    if (!gb_catalog_snapshot_is_valid(snapshot)) {
        return GB_EMALFORMED;
    }
    if (open_catalog(e) == NULL) {
        return GB_ENOMEM;
    }
    gb_catalog_work(e); /* drops the instances of members that were just forgotten */
    gb_err err = gb_catalog_snapshot_apply(e, snapshot);
    gb_catalog_work(e);
    return err;
}

gb_err gb_catalog_answer_drain(gb_engine *e, gb_slice payload)
{
    size_t end = gb_form_find(payload, ' ');
    int word = end > 0 ? gb_form_word(gb_form_part(payload, 0, end), "drain|resume") : -1;
    if (word < 0 || end + 1 == payload.len) {
        return GB_EHANDLER;
    }
    const gb_service_change change = {
        .kind = word == 0 ? GB_SERVICE_DRAIN : GB_SERVICE_RESUME,
        .scope = GB_DRAIN_NAMED,
        .name = gb_form_part(payload, end < payload.len ? end + 1 : end, payload.len)};
    gb_err err = gb_catalog_change(e, e->now, &change, NULL);
    return err == GB_OK ? GB_OK : err == GB_ENOTFOUND ? GB_EHANDLER : GB_EOVERLOADED;
}

/* ---- The host's tags ------------------------------------------------------------------------- */

gb_err gb_engine_change_tags(gb_engine *e, gb_time_us now, const gb_tag_changes *changes)
{
    gb_err err = gb_tags_change(e, now, changes);
    for (size_t i = 0; err == GB_EKEYS && i < changes->set_count && gb_mirror_make_room(e); i++) {
        err = gb_tags_change(e, now, changes);
    }
    if (gb_catalog_of(e) != NULL && (err == GB_OK || err == GB_ENOMEM)) {
        gb_mirror_note_host_tags(e, changes);
    }
    if (e->catalog.is_dirty && !engine_is_stopped(e)) {
        if (gb_catalog_of(e) != NULL) {
            gb_catalog_of(e)->have_tags_changed = true;
        }
        gb_catalog_work(e);
    }
    return err;
}

gb_err gb_engine_set_tag(gb_engine *engine, gb_time_us now, gb_slice key, gb_slice value)
{
    const gb_tag tag = {.key = key, .value = value};
    return gb_engine_change_tags(engine, now, &(gb_tag_changes){.sets = &tag, .set_count = 1});
}

gb_err gb_engine_delete_tag(gb_engine *engine, gb_time_us now, gb_slice key)
{
    const gb_tag tag = {.key = key};
    return gb_engine_change_tags(engine, now,
                                 &(gb_tag_changes){.deletes = &tag, .delete_count = 1});
}

bool gb_catalog_take_mistakes(gb_engine *e, char *out, size_t capacity)
{
    if (!e->catalog.are_tags_unchecked) {
        return false;
    }
    e->catalog.are_tags_unchecked = false;
    out[0] = '\0';
    for (const gb_record *r = gb_map_first(e->self, GB_LANE_MEMBERSHIP); r != NULL; r = r->newer) {
        const gb_tag tag = {gb_record_key(r), gb_record_value(r)};
        bool is_tag = !gb_record_is_tombstone(r) &&
                      gb_slice_equal(gb_record_group(r), gb_slice_from_str(GB_GROUP_TAGS));
        const char *mistake = is_tag ? gb_service_tag_mistake(tag) : NULL;
        size_t size = strlen(out);
        if (mistake != NULL && size + tag.key.len + strlen(mistake) + sizeof "; : " <= capacity) {
            (void)snprintf(out + size, capacity - size, "%s%.*s: %s", size > 0 ? "; " : "",
                           (int)tag.key.len, (const char *)tag.key.base, mistake);
        }
    }
    return true;
}
