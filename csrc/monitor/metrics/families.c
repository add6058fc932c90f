/* SPDX-License-Identifier: Apache-2.0 */
/* families.c: the names, help texts and values of a node's metrics. */
#include "monitor/metrics/families.h"

#include <goferbroke/version.h>

#include <string.h>

#define COUNT_OF(array) (sizeof(array) / sizeof *(array))

/* ---- Problems -------------------------------------------------------------------------------- */

/* In gb_readings.problems, unaligned. The bytes of the code follow it. */
typedef struct problem_row {
    uint64_t count;
    size_t code_size;
    uint32_t severity;
} problem_row;

/* Reads the row at `at`, and returns where the next one begins. */
static size_t read_row(const gb_buf *rows, size_t at, problem_row *row, gb_slice *code)
{
    memcpy(row, rows->base + at, sizeof *row);
    *code = gb_slice_make(rows->base + at + sizeof *row, row->code_size);
    return at + sizeof *row + row->code_size;
}

void gb_readings_count_problem(gb_readings *readings, const gb_problem *problem, uint64_t count)
{
    gb_buf *rows = &readings->problems;
    problem_row row;
    gb_slice code;
    for (size_t at = 0, next; rows->err == GB_OK && at < rows->len; at = next) {
        next = read_row(rows, at, &row, &code);
        if (row.severity == problem->severity && gb_slice_equal(code, problem->code)) {
            row.count += count;
            memcpy(rows->base + at, &row, sizeof row);
            return;
        }
    }
    row = (problem_row){count, problem->code.len, problem->severity};
    gb_buf_append(rows, &row, sizeof row);
    gb_buf_append_slice(rows, problem->code);
}

static bool has_problem(const gb_readings *r, const char *wanted)
{
    problem_row row;
    gb_slice code;
    for (size_t at = 0; at < r->problems.len;) {
        at = read_row(&r->problems, at, &row, &code);
        if (row.count > 0 && gb_slice_equal(code, gb_slice_from_str(wanted))) {
            return true;
        }
    }
    return false;
}

static void expose_problems(gb_exposition *text, const gb_readings *r)
{
    gb_expose_family(text, "problems", "gauge", "Current problems, by code and severity.");
    problem_row row;
    gb_slice code;
    for (size_t at = 0; at < r->problems.len;) {
        at = read_row(&r->problems, at, &row, &code);
        gb_expose_label(text, "code", code);
        gb_expose_labelled(text, "severity",
                           row.severity == GB_SEVERITY_ERROR ? "error" : "warning", row.count);
    }
}

/* ---- Other families -------------------------------------------------------------------------- */

static void expose_health(gb_exposition *text, const gb_readings *r)
{
    gb_expose_family(text, "build_info", "gauge",
                     "Always 1. The label is the version of GoferBroke.");
    gb_expose_labelled(text, "version", gb_version_string(), 1);
    gb_expose_family(text, "node_info", "gauge",
                     "Always 1. The labels are the names of the node and its cluster.");
    gb_expose_label(text, "name", r->name);
    gb_expose_label(text, "cluster_name", r->cluster);
    gb_expose_sample(text, 1, 0);
    gb_expose_gauge(text, "responsive", r->is_responsive,
                    "1 if the event loop made progress in the last 5 seconds.");
    gb_expose_gauge(text, "serving", r->is_serving,
                    "1 if the node has joined a cluster and has not begun to leave.");
}

static void expose_members(gb_exposition *text, const gb_engine_stats *s)
{
    gb_expose_family(text, "members", "gauge", "Known members by status, including this node.");
    gb_expose_labelled(text, "status", "alive", s->members_alive);
    gb_expose_labelled(text, "status", "suspect", s->members_suspect);
    gb_expose_labelled(text, "status", "dead", s->members_dead);
    gb_expose_labelled(text, "status", "left", s->members_left);
    gb_expose_gauge(text, "state_keys", s->map_keys,
                    "Keys of all members that this node holds, including internal ones.");
    gb_expose_gauge(text, "state_bytes", s->map_bytes, "Memory that the replicated state takes.");
}

static void expose_gossip(gb_exposition *text, const gb_readings *r)
{
    const gb_engine_stats *s = &r->stats;
    gb_expose_counter(text, "rounds_total", s->rounds, "Gossip rounds.");
    gb_expose_family(text, "exchanges_total", "counter",
                     "Anti-entropy exchanges, by the side that began them.");
    gb_expose_labelled(text, "initiator", "self", s->exchanges_begun);
    gb_expose_labelled(text, "initiator", "peer", s->exchanges_answered);
    gb_expose_histogram(text, "exchange_duration_seconds", &r->loop.counts.exchanges,
                        "Duration of the exchanges that this node began.");
    gb_expose_counter(text, "sent_bytes_total", s->bytes_sent, "Bytes sent to members.");
    gb_expose_counter(text, "received_bytes_total", s->bytes_received,
                      "Bytes received from members.");
    gb_expose_counter(text, "frames_sent_total", s->frames_sent, "Frames sent to members.");
    gb_expose_counter(text, "frames_received_total", s->frames_received,
                      "Frames received from members.");
    gb_expose_counter(text, "deltas_sent_total", s->deltas_sent, "Updates sent to members.");
    gb_expose_counter(text, "deltas_received_total", s->deltas_received,
                      "Updates received from members.");
    gb_expose_counter(text, "deltas_applied_total", s->deltas_applied,
                      "Received updates that were new.");
    gb_expose_counter(text, "deltas_duplicate_total", s->deltas_duplicate,
                      "Received updates that were known already.");
    gb_expose_counter(text, "duplicate_bytes_total", r->loop.duplicate_bytes,
                      "Bytes of received updates that were known already.");
    gb_expose_counter(text, "gaps_total", s->gaps,
                      "Messages that arrived while earlier updates were missing.");
    gb_expose_counter(text, "prunes_total", s->prunes_sent,
                      "Times that a link was removed from a push tree.");
    gb_expose_counter(text, "grafts_total", s->grafts_sent,
                      "Times that a link was added to a push tree.");
    gb_expose_counter(text, "resets_total", s->resets_received,
                      "Times that a member's state was replaced by a full copy.");
    gb_expose_counter(text, "protocol_errors_total", s->protocol_errors,
                      "Protocol violations by peers.");
}

static void expose_flow_control(gb_exposition *text, const gb_engine_stats *s)
{
    gb_expose_gauge(text, "pacing", s->is_pacing,
                    "1 while flow control limits this node's changes.");
    gb_expose_family(text, "admitted_changes_per_second", "gauge",
                     "The rate of own changes that flow control allows.");
    gb_expose_sample(text, s->tau_micro, 6);
    gb_expose_family(text, "offered_changes_per_second", "gauge",
                     "The recent rate of own changes.");
    gb_expose_sample(text, s->rho_micro, 6);
    gb_expose_gauge(text, "pending_changes", s->pending_count,
                    "Own changes that flow control is holding back.");
    gb_expose_counter(text, "paced_changes_total", s->pacing_waits,
                      "Own changes that flow control delayed.");
    gb_expose_gauge(text, "queued_bytes", s->queued_bytes,
                    "Bytes that wait to be sent, on all links.");
}

const char *gb_bridge_dial_reason(size_t reason)
{
    static const char *const names[DIAL_REASON_COUNT] = {
        [DIAL_FOR_SEED] = "seed",
        [DIAL_FOR_RING] = "ring",
        [DIAL_FOR_LEAVE] = "leave",
        [DIAL_FOR_VISIT] = "visit",
        [DIAL_FOR_REVIVE] = "revive",
        [DIAL_FOR_PROBE] = "probe",
        [DIAL_FOR_HELPER_LINK] = "helper_link",
        [DIAL_FOR_HELPER_PROBE] = "helper_probe",
        [DIAL_FOR_PROOF] = "dial_back",
        [DIAL_FOR_DIAGNOSIS] = "diagnosis",
        [DIAL_FOR_CALL] = "call",
        [DIAL_FOR_BULK] = "bulk",
        [DIAL_FOR_TRAVERSAL] = "traversal",
    };
    return reason < DIAL_REASON_COUNT ? names[reason] : NULL;
}

uint64_t gb_bridge_dial_count(const gb_engine *engine, size_t reason)
{
    return gb_engine_dial_count(engine, reason);
}

uint64_t gb_bridge_duplicate_bytes(const gb_engine *engine)
{
    return gb_engine_duplicate_bytes(engine);
}

static void expose_links(gb_exposition *text, const gb_readings *r)
{
    const gb_engine_stats *s = &r->stats;
    gb_expose_gauge(text, "links", s->links_open, "Open links to members.");
    gb_expose_gauge(text, "clients", s->clients,
                    "Connections to the client socket and the client port.");
    gb_expose_counter(text, "dials_total", s->dials, "Outgoing connection attempts.");
    gb_expose_family(text, "dials_by_reason_total", "counter",
                     "Outgoing connection attempts, by their reason.");
    for (size_t i = 0; i < DIAL_REASON_COUNT; i++) {
        gb_expose_labelled(text, "reason", gb_bridge_dial_reason(i), r->loop.dials[i]);
    }
    gb_expose_counter(text, "dials_failed_total", s->dials_failed,
                      "Outgoing connection attempts that failed.");
    gb_expose_counter(text, "peers_rejected_total", s->rejects_sent,
                      "Peers that this node rejected, such as those of another cluster.");
    gb_expose_gauge(text, "relayed_links", r->network.relayed_links,
                    "Links that this node relays for other members.");
    gb_expose_counter(text, "relayed_bytes_total", r->network.relayed_bytes,
                      "Bytes relayed for other members.");
}

static void expose_peers(gb_exposition *text, const gb_peer_reading *peers, size_t count)
{
    gb_expose_family(text, "peer_phi", "gauge", "The suspicion level of each linked member.");
    for (size_t i = 0; i < count; i++) {
        gb_expose_label(text, "peer", gb_slice_make(peers[i].name, peers[i].name_size));
        gb_expose_sample(text, peers[i].health.phi_milli, 3);
    }
    gb_expose_family(text, "peer_round_trip_seconds", "gauge",
                     "The round-trip time of each link that this node measures.");
    for (size_t i = 0; i < count; i++) {
        if (peers[i].health.round_trip_us != 0) {
            gb_expose_label(text, "peer", gb_slice_make(peers[i].name, peers[i].name_size));
            gb_expose_sample(text, peers[i].health.round_trip_us, 6);
        }
    }
}

static void expose_detector(gb_exposition *text, const gb_bridge_detector_work *work)
{
    gb_expose_gauge(text, "detector_local_health", work->local_health,
                    "How much the node doubts its own timing, from 0 (healthy) to 8.");
    gb_expose_counter(text, "detector_checks_total", work->checks,
                      "Checks of members that may have failed.");
    gb_expose_family(text, "detector_probes_total", "counter",
                     "Probes, sent directly or through another member.");
    gb_expose_labelled(text, "route", "direct", work->probes);
    gb_expose_labelled(text, "route", "indirect", work->probes_through_others);
    gb_expose_counter(text, "detector_probes_answered_total", work->probes_answered,
                      "Probes that were answered.");
    gb_expose_counter(text, "detector_accusations_total", work->accusations,
                      "Suspicion reports that this node published.");
    gb_expose_counter(text, "detector_retractions_total", work->retractions,
                      "Suspicion reports that this node withdrew.");
    gb_expose_counter(text, "detector_suspicions_total", work->suspicions,
                      "Times that a member became suspect.");
    gb_expose_counter(text, "detector_deaths_total", work->deaths,
                      "Times that a member was declared dead.");
    gb_expose_counter(text, "detector_revivals_total", work->revivals,
                      "Times that a dead member turned out to be running.");
    gb_expose_counter(text, "detector_pauses_total", work->pauses,
                      "Times that this node's own event loop was paused for too long.");
    gb_expose_family(text, "detector_paused_seconds_total", "counter",
                     "The total duration of those pauses.");
    gb_expose_sample(text, work->paused_us, 6);
}

static void expose_security(gb_exposition *text, const gb_security_status *s)
{
    /* By GB_TLS_MODE_…, GB_PROOF_… and GB_REFUSAL_… */
    static const char *const modes[] = {"auto", "off", "accept", "prefer", "require"};
    static const char *const proofs[] = {"none", "shared-key", "ca", "identity"};
    static const char *const reasons[] = {"plain",  "protocol", "certificate", "identity", "key",
                                          "client", "timeout",  "limit",       "by_peer"};
    gb_expose_family(text, "tls_info", "gauge",
                     "Always 1. The labels are the TLS mode and what a member must present.");
    gb_expose_label(text, "mode", gb_slice_from_str(modes[s->mode]));
    gb_expose_labelled(text, "proof", proofs[s->proof], 1);
    gb_expose_gauge(text, "tls_links", s->tls_links, "Open links that use TLS.");
    gb_expose_gauge(text, "plain_links", s->plain_links, "Open links that use plain TCP.");
    gb_expose_counter(text, "tls_handshakes_total", s->handshakes, "Completed TLS handshakes.");
    gb_expose_counter(text, "tls_reloads_total", s->reloads,
                      "Reloads of credentials that took effect.");
    gb_expose_family(text, "connections_refused_total", "counter",
                     "Gossip and client connections refused before authentication, by reason.");
    for (size_t i = 0; i < COUNT_OF(reasons); i++) {
        gb_expose_labelled(text, "reason", reasons[i], s->refusals[i]);
    }
}

static void expose_dates(gb_exposition *text, const gb_security_status *s, int64_t node, int64_t ca)
{
    gb_expose_label(text, "certificate", gb_slice_from_str("node"));
    gb_expose_signed(text, node);
    if (s->ca_not_after != 0) {
        gb_expose_label(text, "certificate", gb_slice_from_str("ca"));
        gb_expose_signed(text, ca);
    }
}

static void expose_certificates(gb_exposition *text, const gb_readings *r)
{
    const gb_security_status *s = &r->security;
    gb_expose_family(text, "certificate_start_timestamp_seconds", "gauge",
                     "When a certificate became valid, in Unix time.");
    expose_dates(text, s, s->not_before, s->ca_not_before);
    gb_expose_family(text, "certificate_expiry_timestamp_seconds", "gauge",
                     "When a certificate expires, in Unix time.");
    expose_dates(text, s, s->not_after, s->ca_not_after);
    gb_expose_gauge(text, "revocation_lists", r->revocations.list_count,
                    "Revocation lists in force.");
    gb_expose_gauge(text, "revoked_certificates", r->revocations.revoked_count,
                    "Certificates that those lists revoke.");
    if (r->revocations.next_update != 0) {
        gb_expose_family(text, "revocation_list_next_update_timestamp_seconds", "gauge",
                         "When the first list is due to be replaced, in Unix time.");
        gb_expose_signed(text, r->revocations.next_update);
    }
}

static void expose_by_kind(gb_exposition *text, const uint64_t *counts)
{
    gb_expose_labelled(text, "kind", "request", counts[GB_CALL_REQUEST]);
    gb_expose_labelled(text, "kind", "query", counts[GB_CALL_QUERY]);
    gb_expose_labelled(text, "kind", "event", counts[GB_CALL_EVENT]);
    gb_expose_labelled(text, "kind", "receipt", counts[GB_CALL_RECEIPT]);
    gb_expose_labelled(text, "kind", "sync", counts[GB_CALL_SYNC]);
}

static void expose_events(gb_exposition *text, const gb_emit_stats *emits)
{
    gb_expose_counter(text, "events_emitted_total", emits->emitted,
                      "User events that this node sent without waiting for confirmations.");
    gb_expose_counter(text, "events_missed_total", emits->missed,
                      "Emitted events that were dropped or never confirmed, once for each member.");
    gb_expose_gauge(text, "events_waiting", emits->waiting,
                    "Emitted events that are not confirmed yet, once for each member.");
}

static void expose_calls(gb_exposition *text, const gb_counts *own,
                         const gb_handler_counts *handlers)
{
    gb_expose_family(text, "calls_total", "counter", "Calls that this node started, by kind.");
    expose_by_kind(text, own->started);
    gb_expose_family(text, "calls_failed_total", "counter",
                     "Own calls that failed or that a member did not answer, by kind.");
    expose_by_kind(text, own->failed);
    gb_expose_gauge(text, "calls_open", own->open, "Own calls that have not ended.");
    gb_expose_histogram(text, "request_duration_seconds", &own->requests,
                        "Time from an own request to its answer or error.");
    gb_expose_family(text, "calls_handled_total", "counter",
                     "Incoming requests and queries, by outcome.");
    gb_expose_labelled(text, "outcome", "answered", handlers->answered);
    gb_expose_labelled(text, "outcome", "failed", handlers->failed);
    gb_expose_labelled(text, "outcome", "refused", handlers->refused);
    gb_expose_gauge(text, "handlers_running", handlers->running,
                    "Handlers of requests and queries that have not returned.");
}

static void expose_own_sizes(gb_exposition *text, const gb_loop_readings *r)
{
    gb_expose_gauge(text, "own_values_bytes", r->own_size_total,
                    "The size of all members' own values, including dead and departed members.");
    gb_expose_gauge(text, "own_values_local_bytes", r->own_size,
                    "The size of this node's own values.");
    gb_expose_gauge(text, "own_values_local_bytes_limit", r->own_size_max,
                    "The setting Cluster.MaxOwnSize; 0 if there is no limit.");
}

static void expose_shared(gb_exposition *text, const gb_shared_stats *s)
{
    gb_expose_gauge(text, "shared_keys", s->key_count, "Shared values that are set.");
    gb_expose_gauge(text, "shared_keys_limit", s->key_count_max,
                    "The setting Cluster.MaxSharedKeys.");
    gb_expose_gauge(text, "shared_bytes", s->bytes, "The size of their groups, keys and values.");
    gb_expose_gauge(text, "shared_bytes_limit", s->bytes_max, "The setting Cluster.MaxSharedSize.");
    gb_expose_gauge(text, "shared_tombstones", s->tombstone_count,
                    "Deleted and expired shared values that have not been purged.");
    gb_expose_counter(text, "shared_writes_total", s->writes,
                      "Sets and deletions of shared values on this node.");
    gb_expose_counter(text, "shared_writes_refused_total", s->refused,
                      "Writes on this node that a limit of the shared values refused.");
    gb_expose_family(text, "shared_purged_until_timestamp_seconds", "gauge",
                     "The time of the latest purged deletion, in Unix time; 0 before any purge.");
    gb_expose_sample(text, s->purged_until, 6);
}

static void expose_storage(gb_exposition *text, const gb_readings *r)
{
    bool is_failing =
        has_problem(r, "data_directory_full") || has_problem(r, "data_directory_unwritable");
    gb_expose_gauge(text, "storage_writes_failing", is_failing,
                    "1 while writes to the data directory fail.");
    gb_expose_gauge(
        text, "storage_readable", r->disk.is_known,
        "1 if the sizes of the journal and its file system could be read within a second.");
    if (r->disk.is_known) {
        gb_expose_gauge(text, "storage_journal_bytes", r->disk.journal_bytes,
                        "The size of the journal.");
        gb_expose_gauge(text, "storage_shared_bytes", r->disk.shared_bytes,
                        "The size of the file of shared values.");
        gb_expose_gauge(text, "storage_free_bytes", r->disk.free_bytes,
                        "Space that an unprivileged user can still use on the file system.");
        gb_expose_gauge(text, "storage_size_bytes", r->disk.total_bytes,
                        "The size of the data directory's file system.");
    }
}

void gb_expose_readings(gb_exposition *text, const gb_readings *r)
{
    text->prefix = "goferbroke_";
    expose_health(text, r);
    expose_problems(text, r);
    expose_members(text, &r->stats);
    expose_gossip(text, r);
    expose_flow_control(text, &r->stats);
    expose_links(text, r);
    expose_peers(text, r->loop.peers, r->loop.peer_count);
    expose_detector(text, &r->loop.detector);
    expose_security(text, &r->security);
    if (r->security.has_certificate != 0) {
        expose_certificates(text, r);
    }
    expose_calls(text, &r->loop.counts, &r->loop.handlers);
    expose_events(text, &r->loop.emits);
    expose_own_sizes(text, &r->loop);
    expose_shared(text, &r->loop.shared);
    gb_expose_instances(text, &r->instances);
    if (r->has_storage) {
        expose_storage(text, r);
    }
}
