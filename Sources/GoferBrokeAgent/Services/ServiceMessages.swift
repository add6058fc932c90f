// SPDX-License-Identifier: Apache-2.0
// The JSON of the request `gofer.services`.

internal import GoferBroke

struct ServiceRequest: Codable {
    enum Operation: String, Codable {
        case add, remove, drain, resume
        /// Collects `output` from the members that have a failing instance.
        case outputs
        /// The latest outputs of this node's failing checks. Any member may ask.
        case output
        /// Answers once this node no longer offers the sender's instances. Any member may ask.
        case confirm
    }

    static let key = RequestKey<[UInt8], [UInt8]>("gofer.services")

    var op: Operation
    /// For `drain`, `resume` and `outputs`, none means all.
    var names: [String] = []
    var ports: [String: UInt16] = [:]
}

/// Also the output of `gofer services --json`.
struct ServiceAnswer: Codable {
    struct Instance: Codable {
        var service: String
        var node: String
        var address: String?
        var port: UInt16
        var health: String
        var output: String?
    }

    var services: [Instance] = []
    /// What the operator should know, although the change was made.
    var notes: [String]?
}

extension ServiceAnswer.Instance {
    init(_ instance: ServiceInstance) {
        self.init(
            service: instance.service,
            node: instance.node,
            address: instance.host,
            port: instance.port,
            health: instance.health.rawValue,
            output: instance.output.isEmpty ? nil : instance.output
        )
    }
}
