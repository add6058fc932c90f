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
            A service is a named port on a node's address. gofer node --service declares one, --check watches it, and --dns \
            lets any program find the healthy instances. Changes made here are kept in the node's data directory, if it has one. \
            See docs/SERVICES.md.

            Examples:

              gofer services
              gofer services web --json
              gofer services add api=9000 --node web-1
              gofer services drain web --node web-1
            """,
        subcommands: [List.self, Watch.self, Add.self, Remove.self, Drain.self, Resume.self],
        defaultSubcommand: List.self
    )

    struct Add: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add",
            abstract: "Adds services to a node, or changes their ports.",
            discussion: """
                A name is a DNS label: at most 56 letters, digits and inner hyphens. Checks come only from the node's configuration.

                Examples:

                  gofer services add web=8000 api=9000
                """
        )

        @Argument(help: ArgumentHelp("The services to add.", valueName: "name=port")) var services: [String]
        @OptionGroup var client: ClientOptions

        func run() throws {
            let ports: [String: UInt16]
            do {
                ports = try ServiceName.parse(self.services)
            } catch {
                throw CommandFailure.usage(error.cause)
            }
            guard !ports.isEmpty else { throw CommandFailure.usage("expected NAME=PORT, such as web=8000") }
            try ServicesCommand.change(ServiceRequest(op: .add, ports: ports), through: self.client)
        }
    }

    struct Remove: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "remove",
            abstract: "Removes services from a node.",
            discussion: """
                If the node lacks one of them, nothing is changed and the exit status is 2. A service of the node's configuration \
                returns at the next start.

                Examples:

                  gofer services remove web
                """
        )

        @Argument(help: ArgumentHelp("The services to remove.", valueName: "name")) var names: [String]
        @OptionGroup var client: ClientOptions

        func run() throws {
            try ServicesCommand.change(ServiceRequest(op: .remove, names: ServicesCommand.checked(self.names)), through: self.client)
        }
    }

    struct Drain: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "drain",
            abstract: "Stops offering a node's services, without stopping them.",
            discussion: """
                It returns when the DNS server of every member has the change, or after 3 s with a note. Proxies keep sending \
                requests until their next lookup, so wait for that before you stop the server.

                Examples:

                  gofer services drain web --node web-1
                  gofer services drain --node web-1
                """
        )

        @Argument(help: ArgumentHelp("The services to drain (default: all of the node).", valueName: "name")) var names: [String] = []
        @OptionGroup var client: ClientOptions

        func run() throws {
            try ServicesCommand.change(ServiceRequest(op: .drain, names: ServicesCommand.checked(self.names)), through: self.client)
        }
    }

    struct Resume: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "resume",
            abstract: "Offers drained services again, once their checks pass.",
            discussion: """
                It waits up to 5 s for the checks. The exit status is 75 if a service is not healthy by then; it stays resumed, \
                and the command can be repeated.

                Examples:

                  gofer services resume web --node web-1
                """
        )

        @Argument(help: ArgumentHelp("The services to resume (default: all of the node).", valueName: "name")) var names: [String] = []
        @OptionGroup var client: ClientOptions

        func run() throws {
            try ServicesCommand.change(ServiceRequest(op: .resume, names: ServicesCommand.checked(self.names)), through: self.client)
        }
    }

    /// In lower case.
    private static func checked(_ names: [String]) throws(CommandFailure) -> [String] {
        if let reason = names.lazy.compactMap(ServiceName.reasonToRefuse).first { throw .usage(reason) }
        return names.map { $0.lowercased() }
    }

    private static func change(_ request: ServiceRequest, through client: ClientOptions) throws {
        let answer = try self.ask(request, through: client)
        try self.print(answer, for: client)
        // A rolling restart must not go on to the next machine.
        if request.op == .resume, let instance = answer.services.first(where: { $0.health != ServiceInstance.Health.healthy.rawValue }) {
            throw CommandFailure(.temporary, .timedOut, "\(instance.service.quoted) is resumed, but is still \(instance.health.shown())")
        }
    }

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
            case .forbidden: throw CommandFailure(.failed, code, "this client is read-only; use a token that may write")
            case .noHandler:
                let advice = "it is an application or an older release; change its tag service.NAME with gofer tags instead"
                throw CommandFailure(.failed, code, "node \(session.node.quoted) does not manage services: \(advice)")
            default: throw error
            }
        }
        return try NodeSession.decode(reply.payload.bytes)
    }
}
