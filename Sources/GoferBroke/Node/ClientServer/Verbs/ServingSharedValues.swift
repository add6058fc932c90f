// SPDX-License-Identifier: Apache-2.0
// Serves the verbs for shared values.

extension Requests.SharedGet: ServedRequest {
    package func serve(in context: ClientContext) async throws(ClientFailure) -> ClientReply {
        .answer(try await context.messaging.sharedValue(self.name))
    }
}

extension Requests.SharedList: ServedRequest {
    package func serve(in context: ClientContext) async throws(ClientFailure) -> ClientReply {
        .items(isFinite: true) { () throws(ClientFailure) in
            try await context.messaging.node().waitForFormerMembers()
            return try context.messaging.sharedList(group: self.group?.label, key: self.key?.label)
        }
    }
}

extension Requests.SharedWatch: ServedRequest {
    package func serve(in context: ClientContext) async throws(ClientFailure) -> ClientReply {
        .items(isFinite: false) { () throws(ClientFailure) in try context.messaging.sharedWatch(self, stream: context.stream) }
    }
}

extension Requests.SharedSet: ServedRequest {
    package func serve(in context: ClientContext) async throws(ClientFailure) -> ClientReply {
        try self.checkOptions(in: context)
        var write = SharedWrite(self.name, value: (try self.valueType(), try self.valueBytes()))
        write.timeToLive = try Requests.duration(self.ttlMilliseconds, field: "ttl_ms")
        return try self.reply(await context.messaging.change(write), in: context, store: context.messaging.storeShared)
    }
}

extension Requests.SharedDelete: ServedRequest {
    package func serve(in context: ClientContext) async throws(ClientFailure) -> ClientReply {
        try self.checkOptions(in: context)
        let answer = try await context.messaging.change(SharedWrite(self.name, value: nil))
        return try self.reply(answer, in: context, store: context.messaging.storeShared)
    }
}

extension Requests.SharedDeleteMany: ServedRequest {
    package func serve(in context: ClientContext) async throws(ClientFailure) -> ClientReply {
        try self.checkOptions(in: context)
        return .answer(try await context.messaging.deleteShared(self))
    }
}

extension Requests.SharedSync: ServedRequest {
    package func serve(in context: ClientContext) async throws(ClientFailure) -> ClientReply {
        .stored { () throws(ClientFailure) in
            try await context.messaging.sync(isShared: true)
            return ["stored": true]
        }
    }
}

extension Requests.SharedConfirm: ServedRequest {
    package func serve(in context: ClientContext) async throws(ClientFailure) -> ClientReply {
        let wanted = ClientMessaging.Confirmation(verb: self.verb, wait: self.wait, timeout: try self.callTimeout())
        return .call { () throws(ClientFailure) in try await context.messaging.confirm(self.groups, wanted) }
    }
}
