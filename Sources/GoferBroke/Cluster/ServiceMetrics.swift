// SPDX-License-Identifier: Apache-2.0
// The metric of the cluster's service instances.

extension MetricFamily {
    /// Counts the members' instances by service and health. It has no samples in a cluster without services.
    init(servicesOf members: [Member]) {
        let known: [ServiceInstance.Health] = [.healthy, .starting, .failing, .draining, .dead]
        let zeros = Dictionary(uniqueKeysWithValues: known.map { ($0.rawValue, 0) })
        var counts: [String: [String: Int]] = [:]
        for instance in members.flatMap(\.services) {
            counts[instance.service, default: zeros][instance.health.rawValue, default: 0] += 1
        }
        // The limit of series cuts off the end. So the healthy counts, which alerts need, go first, and the other zeros go last.
        var ranks: [[Sample]] = [[], [], []]
        for (service, healths) in counts.sorted(by: { $0.key < $1.key }) {
            for (health, count) in healths.sorted(by: { $0.key < $1.key }) {
                let rank = health == ServiceInstance.Health.healthy.rawValue ? 0 : count > 0 ? 1 : 2
                ranks[rank].append(Sample(Double(count), labels: ["service": service, "health": health]))
            }
        }
        let help = "Instances in the cluster, by service and health."
        self.init(name: "service_instances", kind: .gauge, help: help, samples: Array(ranks.joined()))
    }
}
