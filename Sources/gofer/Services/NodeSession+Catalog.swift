// SPDX-License-Identifier: Apache-2.0
// Reads the service instances from a node of any release.

internal import GoferBroke
internal import GoferBrokeConfiguration

extension NodeSession {
    /// The instances of a service, whose name is in lower case, or of all. A node without a catalog has them in the tags of `members`.
    func instances(of name: String?, members: MembersAnswer) throws(CommandFailure) -> [ServiceInstance] {
        let message = Requests.Services(name: name)
        var instances: [ServiceInstance] = []
        do {
            try self.readAll(message) { payload throws(CommandFailure) in
                instances.append((try NodeSession.decode(payload) as InstanceAnswer).instance)
            }
            return instances
        } catch {
            guard error.failure.code == .unknownVerb else { throw error }
            guard members.members.allSatisfy({ $0.tags != nil }) else {
                throw NodeSession.oldRelease(self.node, lacks: "services", code: .badRequest, advice: "ask a newer node")
            }
            return members.instancesInTags.filter { name == nil || $0.service == name }
        }
    }

    /// The node's drains that cover no instance. A node of release 0.7 or earlier reports none.
    func absentDrains(of name: String?) throws(CommandFailure) -> [AbsentDrain] {
        var drains: [AbsentDrain] = []
        do {
            try self.readAll(Requests.AbsentDrains(name: name)) { payload throws(CommandFailure) in
                drains.append(try NodeSession.decode(payload))
            }
        } catch {
            guard error.failure.code == .unknownVerb else { throw error }
        }
        return drains
    }
}

extension MembersAnswer {
    /// Ordered by service and node.
    var instancesInTags: [ServiceInstance] {
        let instances = self.members.flatMap { member -> [ServiceInstance] in
            let status = Member.Status.allCases.first { $0.description == member.status } ?? .left
            let host = member.address.flatMap { Endpoint($0) }?.host
            return ServiceInstance.list(node: member.name, host: host, status: status, tags: member.tags ?? [:])
        }
        return instances.sorted { ($0.service, $0.node) < ($1.service, $1.node) }
    }
}

extension ValueInput {
    /// In lower case.
    static func serviceName(_ text: String) throws(CommandFailure) -> String {
        do {
            return try ServiceInstance.checkedName(text)
        } catch {
            throw .usage(error.message)
        }
    }
}
