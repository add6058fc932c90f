// SPDX-License-Identifier: Apache-2.0
// Where the names in swift-metrics differ from the core's. A new metric needs no entry here.

extension MetricSample {
    /// Names that releases up to 0.7 gave to swift-metrics, and the core's series with the same meaning.
    private static let aliases: [(name: String, kind: MetricFamily.Kind, series: String)] = [
        ("keys", .gauge, "state_keys"),
        ("admitted_per_s", .gauge, "admitted_changes_per_second"),
        ("offered_per_s", .gauge, "offered_changes_per_second"),
        ("local_health", .gauge, "detector_local_health"),
        ("certificate_expiry_timestamp_s", .gauge, #"certificate_expiry_timestamp_seconds{certificate="node"}"#),
        ("ca_expiry_timestamp_s", .gauge, #"certificate_expiry_timestamp_seconds{certificate="ca"}"#),
        ("revocation_list_next_update_timestamp_s", .gauge, "revocation_list_next_update_timestamp_seconds"),
        ("exchanges", .counter, #"exchanges_total{initiator="self"}"#),
        ("exchanges_answered", .counter, #"exchanges_total{initiator="peer"}"#),
        ("detector_probes", .counter, #"detector_probes_total{route="direct"}"#),
        ("detector_probes_through_others", .counter, #"detector_probes_total{route="indirect"}"#),
        ("detector_deaths_taken_back", .counter, "detector_revivals_total"),
        ("detector_own_pauses", .counter, "detector_pauses_total"),
        ("bytes_sent", .counter, "sent_bytes_total"),
        ("bytes_received", .counter, "received_bytes_total"),
        ("pacing_waits", .counter, "paced_changes_total"),
    ]

    /// The first two have aliases of the same name without the label, and a backend may refuse one name with two sets of labels.
    /// `responsive` would stay 1 on a node that hangs, because such a node stops reporting.
    private static let omitted = ["exchanges_total{", "detector_probes_total{", "responsive"]

    /// The samples that swift-metrics gets for those of the core. An alias is 0 while the core lacks its series.
    static func forSwiftMetrics(_ samples: [MetricSample]) -> [MetricSample] {
        let values = Dictionary(samples.lazy.map { ($0.series, $0.value) }) { first, _ in first }
        let aliased = Self.aliases.map { MetricSample(kind: $0.kind, series: $0.name, value: values[$0.series] ?? 0) }
        let phis = samples.filter { $0.series.utf8.starts(with: "peer_phi{".utf8) }.map {
            MetricSample(kind: .gauge, series: String($0.series.dropFirst("peer_".count)), value: $0.value)
        }
        let kept = samples.filter { sample in !Self.omitted.contains { sample.series.utf8.starts(with: $0.utf8) } }
        return kept + aliased + phis
    }
}
