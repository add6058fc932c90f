/* SPDX-License-Identifier: Apache-2.0 */
/* cluster_config.h: the cluster configuration in an engine. docs/reference/CONFIGURATION.md has the
 * rules.
 *
 * A gb_node keeps and follows the configuration by itself; see gb_node_read_config. An engine that
 * the host drives does so only after gb_engine_keep_config, and merely relays it otherwise. */
#ifndef GOFERBROKE_CLUSTER_CONFIG_H
#define GOFERBROKE_CLUSTER_CONFIG_H

#include <goferbroke/engine.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The key group of the entries in GB_LANE_CONFIG. */
#define GB_GROUP_CONFIG "config"
#define GB_CONFIG_KEY_SIZE_MAX 255
#define GB_CONFIG_TEXT_SIZE_MAX 4096

/* The value of one key. Of two entries, the one with the greater (stamp, writer) wins.
 * Frozen, because callers allocate it. */
typedef struct gb_config_entry {
    gb_slice key;   /* in its documented spelling, such as "Cluster.HeartbeatInterval" */
    gb_slice text;  /* such as "500ms" */
    uint64_t stamp; /* 0 and 1: from a file; greater: a change at run time */
    gb_slice writer;
} gb_config_entry;

/* Slices are lent for the call. Returns false to stop. */
typedef bool gb_config_visitor(void *user, const gb_config_entry *entry);

/* From now on the engine merges the cluster's entries, publishes them again when their publishers
 * go, and prefers them to its own settings. It reports GB_EVENT_CONFIG. Call it before
 * gb_engine_join. Errors: GB_ENOMEM. */
GB_EXTERN gb_err gb_engine_keep_config(gb_engine *engine);
/* As gb_engine_keep_config, for a host that has a cluster configuration file. `entries` (copied;
 * only key and text count) are the shared keys that the file sets, and become the configuration
 * of a cluster that has none. Once the configuration is settled, a key without an entry has its
 * default and not the engine's own setting.
 * Errors: GB_EINVAL (an invalid entry, too many, a second call, or already settled), GB_ENOMEM. */
GB_EXTERN gb_err gb_engine_use_config_file(gb_engine *engine, const gb_config_entry *entries,
                                           uint32_t count);
/* Changes a key for the whole cluster. The next flush applies it.
 * Errors (nothing changed): GB_EAGAIN (the configuration is not settled), GB_EINVAL (the key or the
 * text is invalid, or the engine keeps no configuration), GB_EKEYS, GB_EFULL (no stamp is left),
 * GB_EVALUE_SIZE, GB_ECLOSED, GB_ENOMEM. */
GB_EXTERN gb_err gb_engine_set_config(gb_engine *engine, gb_time_us now, gb_slice key,
                                      gb_slice text);
/* Visits the winning entries in the order of their keys. Returns whether the configuration is
 * settled, which means that the engine has the cluster's entries or has found that there are none.
 */
GB_EXTERN bool gb_engine_visit_config(const gb_engine *engine, gb_config_visitor *visit,
                                      void *user);
/* The cluster's value of a key as a number: microseconds, bytes, 0 or 1, or the position of a
 * choice. Returns false, and leaves `out` unchanged, if the key is unknown or has no entry. */
GB_EXTERN bool gb_engine_config_number(const gb_engine *engine, const char *key, double *out);
/* The settings in force: the host's, with the cluster's entries applied. Zero means the default. */
GB_EXTERN void gb_engine_read_settings(const gb_engine *engine, gb_engine_settings *out);

#ifdef __cplusplus
}
#endif

#endif
