// SPDX-License-Identifier: Apache-2.0
// /v1/services: the cluster's service instances.

internal import GoferBroke
internal import NIOHTTP1

enum ServiceList {
    /// The verb's stream as one object, which is how `gofer services --json` prints it.
    static func response(to request: HTTPRequest, on node: GossipNode) async -> HTTPResponse {
        do throws(ClientFailure) {
            let isPost = request.head.method == .POST
            var message = isPost ? try VerbFields.message(.services, from: request) : ClientRequestMessage(.services)
            if !isPost { message.name = try self.name(in: request) }
            var instances: [[UInt8]] = []
            let end = try await node.answer(message, access: request.access) { item throws(ClientFailure) in
                instances.append(try ClientJSON.encode(item.body))
                return true
            }
            guard try ClientJSON.decode(EndAnswer.self, from: end).reason == EndAnswer.complete else {
                throw ClientFailure(.closed, "the node has stopped")
            }
            return HTTPResponse(json: Array(#"{"services":["#.utf8) + Array(instances.joined(separator: ",".utf8)) + Array("]}".utf8))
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
        return try ServiceInstance.checkedName(String(decoding: bytes, as: UTF8.self))
    }
}
