/* SPDX-License-Identifier: Apache-2.0 */
/* origin.c: see origin.h. */
#include "engine/catalog/origin.h"

#include <goferbroke/messaging.h>

#include "engine/core/addresses.h"
#include "engine/core/link.h"
#include "platform/bytes.h"
#include "platform/forms.h"

bool gb_host_is_loopback(gb_slice host)
{
    (void)gb_form_take_prefix(&host, "::ffff:");
    return gb_form_word(host, "localhost|localhost.|::1|0:0:0:0:0:0:0:1") >= 0 ||
           (gb_form_take_prefix(&host, "127.") && host_is_numeric(host));
}

gb_slice gb_origin_zone(const gb_participant *p)
{
    const gb_record *tag = gb_map_get(p, GB_LANE_MEMBERSHIP, gb_slice_from_str(GB_GROUP_TAGS),
                                      gb_slice_from_str("zone"));
    return tag != NULL && tag->value_size <= GB_TAG_VALUE_SIZE_MAX ? gb_record_value(tag)
                                                                   : gb_slice_from_str("");
}

gb_slice gb_origin_host(const gb_record *origin)
{
    gb_slice hosts = gb_record_value(origin);
    return gb_form_part(hosts, 0, gb_form_find(hosts, ' '));
}

static bool is_other_family(gb_slice a, gb_slice b)
{
    return host_is_numeric(a) && host_is_numeric(b) &&
           (gb_form_count(a, ':') == 0) != (gb_form_count(b, ':') == 0) &&
           gb_host_is_loopback(a) == gb_host_is_loopback(b);
}

static void write_hosts(const gb_engine *e, const gb_peer *peer, gb_writer *w)
{
    gb_node_record memory;
    const gb_address *addresses = e->addresses;
    uint8_t count =
        peer_is_self(e, peer) ? e->address_count : peer_addresses(e, peer, &memory, &addresses);
    gb_slice host =
        count > 0 ? addresses[peer_preferred_address(peer, count)].host : gb_slice_from_str("");
    gb_writer_bytes(w, host);
    gb_writer_u8(w, ' ');
    for (uint8_t i = 0; i < count; i++) {
        if (is_other_family(host, addresses[i].host)) {
            gb_writer_bytes(w, addresses[i].host);
            return;
        }
    }
}

gb_err gb_origin_update(const gb_engine *e, const gb_peer *peer, gb_record **origin,
                        bool *is_changed)
{
    uint8_t hosts[2 * GB_HOST_SIZE_MAX + 1];
    gb_writer writer;
    gb_writer_init(&writer, hosts, sizeof hosts);
    write_hosts(e, peer, &writer);
    const gb_delta delta = {.type = GB_VALUE_BYTES,
                            .group = peer_name(e, peer),
                            .key = gb_origin_zone(peer_participant(e, peer)),
                            .value = gb_writer_slice_of(&writer)};
    if (*origin != NULL && gb_record_has_key(*origin, delta.group, delta.key) &&
        gb_slice_equal(gb_record_value(*origin), delta.value)) {
        return GB_OK;
    }
    gb_record *record;
    gb_err err = gb_record_open(e->allocator, &delta, &record);
    if (err == GB_OK) {
        gb_record_release(e->allocator, *origin);
        *origin = record;
        *is_changed = true;
    }
    return err;
}

static bool is_own_host(const gb_engine *e, gb_slice host)
{
    for (uint8_t i = 0; i < e->address_count; i++) {
        if (gb_slice_equal(e->addresses[i].host, host)) {
            return true;
        }
    }
    return false;
}

bool gb_origin_is_here(const gb_engine *e, const gb_peer *peer, gb_slice host)
{
    if (peer_is_self(e, peer) ||
        (gb_host_is_loopback(host) ? peer->is_diallable : is_own_host(e, host))) {
        return true;
    }
    const gb_link *link = peer->link;
    if (link == NULL || link->nat.route != LINK_DIRECT) {
        return false;
    }
    gb_slice remote =
        gb_slice_from_str(link->is_dialled ? link->dial.dial_host : link->handshake.remote_host);
    return remote.len > 0 && (gb_host_is_loopback(remote) || is_own_host(e, remote));
}
