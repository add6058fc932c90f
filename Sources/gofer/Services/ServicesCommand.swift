// SPDX-License-Identifier: Apache-2.0
// gofer services

internal import ArgumentParser
internal import GoferBroke
internal import GoferBrokeAgent
internal import GoferBrokeConfiguration

/// `gofer services`
struct ServicesCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "services",
        abstract: "Lists the cluster's services, or changes those of a node.",
        discussion: """
            An instance is a port with a service's name. gofer node --service declares one, --check watches it, and --dns \
            lets any program find the healthy instances. Changes made here are kept in the node's data directory, if it has one. \
            See docs/SERVICES.md.

            Examples:

              gofer services
              gofer services web --json
              gofer services add api=9000 --node web-1
              gofer services drain web --node web-1
            """,
        subcommands: [List.self, Watch.self, Add.self, Remove.self, Drain.self, Resume.self, Report.self],
        defaultSubcommand: List.self
    )

    static func ask(_ request: ServiceRequest, through client: ClientOptions) throws -> ServiceAnswer {
        var message = ClientRequestMessage(.request)
        let session = try client.session(forCall: &message)
        (message.name, message.node) = (ServiceRequest.key.name, session.node)
        message.payload = ClientPayload(try ClientJSON.encode(request))
        let reply: ReplyAnswer
        do {
            reply = try session.ask(message, ReplyAnswer.self).answer
        } catch {
            let code = error.failure.code
            switch code {
            case .unknownVerb: throw NodeSession.oldRelease(session.node, lacks: "services", code: code)
            case .forbidden where error.failure.message.hasPrefix("this client is read-only"):
                throw CommandFailure(.failed, code, "this client is read-only; use a token that may write")
            case .noHandler:
                let advice = "it is an application or an older release; change its tag service.NAME with gofer tags instead"
                throw CommandFailure(.failed, code, "node \(session.node.quoted) does not manage services: \(advice)")
            default: throw error
            }
        }
        return try NodeSession.decode(reply.payload.bytes)
    }
}
