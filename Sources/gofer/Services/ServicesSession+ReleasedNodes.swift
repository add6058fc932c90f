// SPDX-License-Identifier: Apache-2.0
// Nodes of releases 0.3 to 0.5 lack the verbs of `gofer services`. They take a `request` on the topic `gofer.services` instead.

internal import GoferBroke
internal import GoferBrokeAgent
internal import GoferBrokeConfiguration

protocol ServicesRequest: TimedRequest {
    var onTopic: ServiceRequest { get }
}

extension ServicesSession {
    func askAnyRelease(_ typed: some ServicesRequest) throws -> ServiceAnswer {
        do {
            return try self.call(typed, ServiceAnswer.self)
        } catch {
            guard error.failure.code == .unknownVerb else { throw error }
        }
        let request = typed.onTopic
        do {
            return try self.askOnTopic(request)
        } catch let error as CommandFailure {
            switch error.failure.code {
            case .unknownVerb: throw NodeSession.oldRelease(self.node, lacks: "services", code: .unknownVerb)
            case .notFound where [.drain, .resume, .remove].contains(request.op):
                // Release 0.3 expects names in lower case.
                let names = request.names.map { $0.lowercased() }
                guard names != request.names else { throw error }
                return try self.askOnTopic(ServiceRequest(op: request.op, names: names))
            case _ where error.failure.isUnknownServiceOperation:
                throw CommandFailure(.failed, .badRequest, "the node runs an older release that knows only NAME=PORT; upgrade the node")
            default: throw error
            }
        }
    }

    func askOnTopic(_ request: ServiceRequest) throws -> ServiceAnswer {
        let message = Requests.Request(
            node: self.node,
            name: ServiceRequest.key.name,
            payload: ClientPayload(try ClientJSON.encode(request))
        )
        return try NodeSession.decode(self.call(message, ReplyAnswer.self).payload.bytes)
    }
}

extension Requests.ServicesAdd: ServicesRequest {
    var onTopic: ServiceRequest {
        if self.instances.allSatisfy(\.isSimple) {
            return ServiceRequest(op: .add, ports: Dictionary(self.instances.map { ($0.id, $0.port) }) { $1 })
        }
        var request = ServiceRequest(op: .register)
        request.instances = self.instances
        return request
    }
}

extension Requests.ServicesRemove: ServicesRequest {
    var onTopic: ServiceRequest { ServiceRequest(op: .remove, names: self.names) }
}

extension Requests.ServicesDrain: ServicesRequest {
    var onTopic: ServiceRequest { ServiceRequest(op: .drain, names: self.names) }
}

extension Requests.ServicesResume: ServicesRequest {
    var onTopic: ServiceRequest { ServiceRequest(op: .resume, names: self.names) }
}

extension Requests.ServicesOutputs: ServicesRequest {
    var onTopic: ServiceRequest { ServiceRequest(op: .outputs, names: self.names) }
}

extension Requests.ServicesReport: ServicesRequest {
    var onTopic: ServiceRequest {
        var request = ServiceRequest(op: .report, names: [self.id])
        request.report = ServiceRequest.Report(health: self.health, check: self.check, output: self.output ?? "")
        return request
    }
}

extension Requests.ServicesAwait: ServicesRequest {
    var onTopic: ServiceRequest {
        var request = ServiceRequest(op: self.isDrained ? .awaitDrain : .awaitResume, names: self.names)
        request.member = self.node
        return request
    }
}
