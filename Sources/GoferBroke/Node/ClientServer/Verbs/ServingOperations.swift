// SPDX-License-Identifier: Apache-2.0
// Serves `gofer backup` and `gofer reload`.

extension Requests.Backup: ServedRequest {
    package func serve(in context: ClientContext) async throws(ClientFailure) -> ClientReply {
        .stream { send throws(ClientFailure) in
            do {
                return try await context.dispatcher.backups.send(self, in: context, with: send)
            } catch {
                throw ClientFailure(any: error)
            }
        }
    }
}

extension Requests.Reload: ServedRequest {
    package func serve(in context: ClientContext) async throws(ClientFailure) -> ClientReply {
        try self.call {
            guard let process = try await context.dispatcher.process() else { throw self.lackOfAgent }
            return try await process.reload()
        }
    }
}
