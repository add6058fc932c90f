// SPDX-License-Identifier: Apache-2.0
// /v1/services: the cluster's service instances.

internal import GoferBroke
internal import GoferBrokeConfiguration

enum ServiceList {
    private struct Instance: Encodable {
        let instance: ServiceInstance

        private enum CodingKeys: String, CodingKey {
            case service, node, address, port, health, output
        }

        func encode(to encoder: any Encoder) throws {
            var fields = encoder.container(keyedBy: CodingKeys.self)
            try fields.encode(self.instance.service, forKey: .service)
            try fields.encode(self.instance.node, forKey: .node)
            try fields.encode(self.instance.host, forKey: .address)
            try fields.encode(self.instance.port, forKey: .port)
            try fields.encode(self.instance.health.rawValue, forKey: .health)
            if !self.instance.output.isEmpty { try fields.encode(self.instance.output, forKey: .output) }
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
