/* SPDX-License-Identifier: Apache-2.0 */
/* cluster_ids.c: see cluster_ids.h. */
#include "codec/cluster_ids.h"

#include "platform/bytes.h"

bool gb_cluster_ids_merge(gb_cluster_ids *ids, const gb_cluster_ids *other)
{
    gb_cluster_ids merged = {0};
    bool has_changed = false;
    uint32_t i = 0;
    uint32_t k = 0;
    while (merged.count < GB_CLUSTER_IDS_MAX && (i < ids->count || k < other->count)) {
        if (i == ids->count || (k < other->count && other->ids[k] < ids->ids[i])) {
            merged.ids[merged.count++] = other->ids[k++];
            has_changed = true;
        } else {
            k += k < other->count && other->ids[k] == ids->ids[i] ? 1 : 0;
            merged.ids[merged.count++] = ids->ids[i++];
        }
    }
    *ids = merged;
    return has_changed;
}

bool gb_cluster_ids_intersect(const gb_cluster_ids *a, const gb_cluster_ids *b)
{
    for (uint32_t i = 0; i < a->count; i++) {
        for (uint32_t k = 0; k < b->count; k++) {
            if (a->ids[i] == b->ids[k]) {
                return true;
            }
        }
    }
    return false;
}

gb_slice gb_cluster_ids_encode(const gb_cluster_ids *ids, uint8_t memory[GB_CLUSTER_IDS_SIZE_MAX])
{
    for (size_t i = 0; i < ids->count; i++) {
        gb_store_be64(memory + 8 * i, ids->ids[i]);
    }
    return gb_slice_make(memory, (size_t)ids->count * 8);
}

bool gb_cluster_ids_decode(gb_slice bytes, gb_cluster_ids *out)
{
    if (bytes.len % 8 != 0 || bytes.len > GB_CLUSTER_IDS_SIZE_MAX) {
        return false;
    }
    gb_cluster_ids result = {.count = (uint32_t)(bytes.len / 8)};
    for (size_t i = 0; i < result.count; i++) {
        result.ids[i] = gb_load_be64(bytes.base + 8 * i);
        if (i > 0 && result.ids[i] <= result.ids[i - 1]) {
            return false;
        }
    }
    *out = result;
    return true;
}
