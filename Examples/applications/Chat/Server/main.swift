// SPDX-License-Identifier: Apache-2.0
// The chat over HTTP: ChatServer NAME HTTP-ADDRESS GOSSIP-ADDRESS [SEED…]

import Chat
import Foundation
import Hummingbird
import Launch

let launch = Launch(cluster: "chat")
let router = Router(context: ConnectionContext.self)

router.get("/") { _, _ in file(PackageResources.index_html, type: "text/html") }
router.get("/chat.js") { _, _ in file(PackageResources.chat_js, type: "text/javascript") }

router.get("/events") { [node = launch.node] request, context in
    let room = Room(try request.name("room"), on: node)
    let nickname = try request.name("nickname")
    return context.eventStream(for: request) { send in
        try await room.visit(as: nickname, connection: UUID().uuidString, show: send)
    }
}

router.post("/messages") { [node = launch.node] request, _ in
    let room = Room(try request.name("room"), on: node)
    let body = try await request.body.collect(upTo: MessageText.byteLimit)
    guard let text = MessageText(String(buffer: body)) else {
        throw HTTPError(.badRequest, message: "a message must have 1 to \(MessageText.byteLimit) bytes")
    }
    try await room.say(text, as: request.name("nickname"))
    return HTTPResponse.Status.noContent
}

await launch.run([launch.webServer(router)])

func file(_ bytes: [UInt8], type: String) -> Response {
    let policy = "default-src 'self'; style-src 'unsafe-inline'; img-src data:; require-trusted-types-for 'script'"
    let headers: HTTPFields = [.contentType: "\(type); charset=utf-8", .contentSecurityPolicy: policy]
    return Response(status: .ok, headers: headers, body: ResponseBody(byteBuffer: ByteBuffer(bytes: bytes)))
}

extension Request {
    func name(_ parameter: Substring) throws -> Name {
        guard let text = self.uri.queryParameters[parameter], let name = Name(String(text)) else {
            throw HTTPError(.badRequest, message: "\(parameter) must have 1 to 64 bytes and no control characters")
        }
        return name
    }
}
