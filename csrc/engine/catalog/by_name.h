/* SPDX-License-Identifier: Apache-2.0 */
/* by_name.h: hash maps of structs whose first member is their name, as a gb_slice. */
#ifndef GB_ENGINE_CATALOG_BY_NAME_H
#define GB_ENGINE_CATALOG_BY_NAME_H

#include "engine/catalog/state.h"

static inline bool gb_by_name_matches(void *user, const void *item, const void *name)
{
    (void)user;
    return gb_slice_equal(*(const gb_slice *)item, *(const gb_slice *)name);
}

static inline void gb_by_name_init(const gb_engine *e, gb_hash_map *map)
{
    gb_hash_map_init(map, e->allocator, gb_by_name_matches, NULL);
}

static inline void *gb_by_name_find(const gb_engine *e, const gb_hash_map *map, gb_slice name)
{
    return map->count == 0 ? NULL : gb_hash_map_find(map, gb_catalog_hash(e, name), &name);
}

/* Makes room for one gb_by_name_add. False if there is no memory. */
static inline bool gb_by_name_reserve(gb_hash_map *map)
{
    return gb_hash_map_reserve(map, map->count + 1) == GB_OK;
}

static inline void gb_by_name_add(const gb_engine *e, gb_hash_map *map, gb_slice *item)
{
    gb_err err = gb_hash_map_insert(map, gb_catalog_hash(e, *item), item);
    GB_ASSERT(err == GB_OK);
}

static inline void gb_by_name_remove(const gb_engine *e, gb_hash_map *map, const gb_slice *item)
{
    const void *removed = gb_hash_map_remove(map, gb_catalog_hash(e, *item), item);
    GB_ASSERT(removed == item);
}

#endif
