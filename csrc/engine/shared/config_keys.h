/* SPDX-License-Identifier: Apache-2.0 */
/* config_keys.h: the shared keys of the cluster configuration, and the settings that they give. */
#ifndef GB_ENGINE_SHARED_CONFIG_KEYS_H
#define GB_ENGINE_SHARED_CONFIG_KEYS_H

#include <goferbroke/engine.h>

#include "platform/key.h"

/* Rows of gb_config_key for the shared keys that the C library acts on; gb_config has them too.
 * ENGINE gives the offset and size for a field of gb_engine_settings, and DETECTOR for a setting of
 * the built-in detector. */
/* clang-format off */
#define GB_CLUSTER_KEYS(ENGINE, DETECTOR) \
    {"Cluster.GossipInterval", GB_FORM_DURATION, ENGINE(gossip_interval_us), "1s", "10ms", "1h"}, \
    {"Cluster.NodeSelectionPerGossipRound", GB_FORM_INTEGER, ENGINE(exchanges_per_round), \
     "1", "1", "255"}, \
    {"Cluster.GossipRoundTimeout", GB_FORM_MILLISECONDS, ENGINE(pull_stall_us), \
     "1s", "10ms", "10m"}, \
    {"Cluster.EagerPush", GB_FORM_NEGATED, ENGINE(is_push_disabled), "true", NULL, NULL}, \
    {"Cluster.GossipMode", GB_FORM_CHOICE, ENGINE(gossip_mode), "PUSH", "PUSH|PAPER", NULL}, \
    {"Cluster.DeltaLimit", GB_FORM_INTEGER, ENGINE(delta_limit), "100", "1", "1000000"}, \
    {"Cluster.DeltaOrder", GB_FORM_CHOICE, ENGINE(delta_order), "DEPTH", "DEPTH|BREADTH", NULL}, \
    {"Cluster.FlowControl", GB_FORM_NEGATED, ENGINE(is_flow_disabled), "true", NULL, NULL}, \
    {"Cluster.FlowRateMax", GB_FORM_INTEGER, ENGINE(flow_rate_max), "1000000", "1", "10000000"}, \
    {"Cluster.FlowDecrease", GB_FORM_MILLIONTHS, ENGINE(flow_decrease_ppm), \
     "0.75", "0.01", "0.99"}, \
    {"Cluster.FlowIncrease", GB_FORM_MILLIONTHS, ENGINE(flow_increase_ppm), \
     "0.25", "0.001", "1.0"}, \
    {"Cluster.FlowStep", GB_FORM_MILLIONTHS, ENGINE(flow_step_micro), \
     "0.2", "0.001", "1000000.0"}, \
    {"Cluster.FlowOverCount", GB_FORM_INTEGER, ENGINE(flow_over_count), "4", "1", "1000000"}, \
    {"Cluster.FlowUnderCount", GB_FORM_INTEGER, ENGINE(flow_under_count), "10", "1", "1000000"}, \
    {"Cluster.HeartbeatInterval", GB_FORM_DURATION, ENGINE(heartbeat_interval_us), \
     "2s", "10ms", "1h"}, \
    {"Cluster.PhiThreshold", GB_FORM_FLOAT, DETECTOR(detector.phi_threshold), \
     "8.0", "1.0", "100.0"}, \
    {"Cluster.PhiMinimumDeviation", GB_FORM_DURATION, DETECTOR(detector.deviation_min_us), \
     "50ms", "1ms", "1m"}, \
    {"Cluster.PhiAcceptablePause", GB_FORM_DURATION, DETECTOR(detector.acceptable_pause_us), \
     "1s", "0s", "10m"}, \
    {"Cluster.FailureKNodesToProbe", GB_FORM_INTEGER, DETECTOR(detector.helper_count), \
     "3", "0", "8"}, \
    {"Cluster.FailureProbeTimeout", GB_FORM_MILLISECONDS, ENGINE(probe_timeout_us), \
     "300ms", "10ms", "1m"}, \
    {"Cluster.SuspicionTime", GB_FORM_DURATION, DETECTOR(detector.suspicion_min_us), \
     "2s", "10ms", "1h"}, \
    {"Cluster.NodeFaultyAfter", GB_FORM_MILLISECONDS, DETECTOR(detector.suspicion_max_us), \
     "10s", "10ms", "1h"}, \
    {"Cluster.FastCrashDetection", GB_FORM_BOOLEAN, DETECTOR(has_fast_crash_detection), \
     "true", NULL, NULL}, \
    {"Cluster.TombstoneGrace", GB_FORM_DURATION, ENGINE(tombstone_grace_us), "1h", "1s", "30d"}, \
    {"Cluster.DeadMemberRetention", GB_FORM_DURATION, ENGINE(departed_retention_us), \
     "1d", "1s", "365d"}, \
    {"Cluster.ReconnectInterval", GB_FORM_DURATION, ENGINE(reconnect_interval_us), \
     "10s", "100ms", "1h"}, \
    {"Cluster.MaxKeysPerParticipant", GB_FORM_INTEGER, ENGINE(key_count_max), \
     "1000000", "128", "1000000"}, \
    {"Cluster.MaxValueSize", GB_FORM_SIZE, ENGINE(value_size_max), "4MiB", "1KiB", "4MiB"}, \
    {"Cluster.MaxLinkQueueSize", GB_FORM_SIZE, ENGINE(link_queue_max), "4MiB", "64KiB", "4MiB"}
/* The same for the limits of shared values. LIMIT takes a field of gb_shared_limits. */
#define GB_SHARED_LIMIT_KEYS(LIMIT) \
    {"Cluster.MaxSharedKeys", GB_FORM_INTEGER, LIMIT(keys), "200000", "1", "400000"}, \
    {"Cluster.MaxSharedSize", GB_FORM_SIZE, LIMIT(bytes), "64MiB", "1KiB", "1GiB"}, \
    {"Cluster.MaxSharedTombstones", GB_FORM_INTEGER, LIMIT(tombstones), "100000", "2", "200000"}
/* The row of the limit that the node enforces. The arguments are its offset and size. */
#define GB_LIMIT_OWN_SIZE "Cluster.MaxOwnSize"
#define GB_OWN_SIZE_KEY(...) {GB_LIMIT_OWN_SIZE, GB_FORM_SIZE, __VA_ARGS__, "0", "0", "512GiB"}
/* clang-format on */

/* NULL for a key that this release does not know. Only the exact spelling counts, because all
 * releases must agree. The size is 0 unless the key has a field in gb_engine_settings. */
const gb_config_key *gb_cluster_key_find(gb_slice name);
/* Known keys by position, which is below 64; NULL past the end. */
const gb_config_key *gb_cluster_key_at(uint32_t position);
/* Why an entry must not be used, or NULL. The text is empty if that needs no report. */
const char *gb_cluster_key_refusal(gb_slice name, gb_slice text);

#endif
