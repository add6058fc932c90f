// SPDX-License-Identifier: Apache-2.0
// /v1/services: the cluster's service instances.

internal import GoferBroke
internal import GoferBrokeConfiguration

enum ServiceList {
    /// An instance as `gofer services --json` prints it.
    private struct Instance: Encodable {
        let service: String
        let node: String
        let address: String?
        let port: UInt16
        let health: String
        let output: String?

        init(_ instance: ServiceInstance) {
            (self.service, self.node, self.address, self.port) = (instance.service, instance.node, instance.host, instance.port)
            (self.health, self.output) = (instance.health.rawValue, instance.output.isEmpty ? nil : instance.output)
        }
    }

    static func response(to request: HTTPRequest, on node: GossipNode) -> HTTPResponse {
        do throws(ClientFailure) {
            let instances = node.services(named: try self.name(in: request))
            return HTTPResponse(json: try ClientJSON.encode(["services": instances.map(Instance.init)]))
        } catch {
            return HTTPResponse(error)
        }
    }

    /// The query parameter `name`, in lower case. Any other parameter is refused, because a misspelled one would select all services.
    static func name(in request: HTTPRequest) throws(ClientFailure) -> String? {
        let parameters = try VerbFields.parameters(in: request.query)
        guard parameters.allSatisfy({ $0.name == "name" }) else {
            throw ClientFailure(.badRequest, "\(request.path) takes only the query parameter \"name\"")
        }
        guard let bytes = parameters.first?.value else { return nil }
        let name = String(decoding: bytes, as: UTF8.self)
        if let reason = ServiceName.reasonToRefuse(name) { throw ClientFailure(.badRequest, reason) }
        return name.lowercased()
    }
}
