// SPDX-License-Identifier: Apache-2.0
// Finds the services without a healthy instance.

internal import GoferBroke
internal import GoferBrokeConfiguration

/// The rules of `gofer doctor` for services. The web page has the same ones.
enum ServiceDiagnosis {
    /// One case for each service. A service whose instances are all still starting has none.
    static func findings(members: [MemberAnswer]) -> [Finding] {
        let instances = members.sorted { $0.name < $1.name }.flatMap { member -> [ServiceInstance] in
            guard let status = Member.Status.allCases.first(where: { $0.description == member.status }) else { return [] }
            return ServiceInstance.list(node: member.name, host: nil, status: status, tags: member.tags ?? [:])
        }
        return Dictionary(grouping: instances, by: \.service).sorted { $0.key < $1.key }.compactMap { service, instances in
            let healths = Set(instances.map(\.health)).subtracting([.starting])
            guard !healths.isEmpty, !healths.contains(.healthy) else { return nil }
            let kind: Finding = healths == [.draining] ? .serviceDrained : .serviceDown
            let causes = Dictionary(grouping: instances, by: \.health.rawValue).sorted { $0.key < $1.key }.map(self.cause)
            return kind.about(instances.map(\.node), "\(service) is \(causes.joined(separator: "; "))")
        }
    }

    /// It has only one check's output, to keep the line short.
    private static func cause(health: String, of instances: [ServiceInstance]) -> String {
        let text = "\(health) on \(SurveyText.names(instances.map(\.node)))"
        guard let example = instances.first(where: { $0.health == .failing && !$0.output.isEmpty }) else { return text }
        let isShared = instances.allSatisfy { $0.output == example.output }
        return "\(text) (\(isShared ? "" : example.node + ": ")\(example.output))"
    }
}
