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
        subcommands: [List.self, Add.self, Remove.self, Drain.self, Resume.self],
        defaultSubcommand: List.self
    )

    struct List: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list",
            abstract: "Lists the instances of all services, or of one. The word list is optional.",
            discussion: """
                HEALTH is healthy, starting, failing, draining or dead. Only healthy instances appear in DNS. OUTPUT is the last \
                output of a failing check; --json has it in full. The exit status is 2 if the named service has no instance.

                Examples:

                  gofer services
                  gofer services web --json
                """
        )

        @Argument(help: "Only this service.") var name: String?
        @OptionGroup var client: ClientOptions

        func run() throws {
            let names = try ServicesCommand.checked(self.name.map { [$0] } ?? [])
            let (answer, _) = try self.client.session().ask(ClientRequestMessage(.members), MembersAnswer.self)
            let all = try answer.members.flatMap { member -> [ServiceInstance] in
                guard let tags = member.tags else {
                    throw NodeSession.oldRelease(answer.selfName, lacks: "services", code: .badRequest, advice: "ask a newer node")
                }
                let status = Member.Status.allCases.first { $0.description == member.status } ?? .left
                return ServiceInstance.list(
                    node: member.name,
                    host: member.address.flatMap { Endpoint($0) }?.host,
                    status: status,
                    tags: tags
                )
            }
            var shown = all.filter { names.isEmpty || names.contains($0.service) }.sorted { $0.service < $1.service }
            if !answer.isJoined {
                let message = "node \(answer.selfName.quoted) has not joined its cluster yet, so it may not know all services"
                guard names.isEmpty || !shown.isEmpty else { throw CommandFailure(.temporary, .notJoined, message) }
                if !self.client.json { Console.complain("note: \(message)") }
            }
            if let name = names.first, shown.isEmpty {
                throw CommandFailure(.notFound, .notFound, "no member has the service \(name.quoted); see gofer services")
            }
            // A read-only client cannot ask, and then the output from the tag must do.
            let request = ServiceRequest(op: .outputs, names: names)
            let latest = shown.contains { $0.health == .failing } ? try? ServicesCommand.ask(request, through: self.client) : nil
            for found in latest?.services ?? [] {
                let index = shown.firstIndex { $0.health == .failing && $0.service == found.service && $0.node == found.node }
                if let index, let output = found.output { shown[index].output = output }
            }
            try ServicesCommand.print(ServiceAnswer(services: shown.map(ServiceAnswer.Instance.init)), for: self.client)
            if shown.isEmpty, !self.client.json { Console.complain("(no member has a service; add one with gofer services add NAME=PORT)") }
        }
    }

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

    private static func ask(_ request: ServiceRequest, through client: ClientOptions) throws -> ServiceAnswer {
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

    private static func print(_ answer: ServiceAnswer, for client: ClientOptions) throws {
        try client.print(try ClientJSON.encode(answer)) { terminal in
            guard !answer.services.isEmpty else { return "" }
            var table = Table(columns: [.name("SERVICE"), .name("NODE"), .name("ADDRESS"), .fixed("PORT", right: true), .fixed("HEALTH")])
            let showsOutput = answer.services.contains { $0.output != nil }
            if showsOutput { table.columns.append(.flexible("OUTPUT", least: 16)) }
            table.rows = answer.services.map { instance in
                let look: Look = ["healthy": .good, "failing": .bad, "dead": .bad][instance.health] ?? .doubtful
                let cells = [instance.service, instance.node, instance.address ?? "-", "\(instance.port)"].map { Table.Cell($0) }
                let output = String((instance.output ?? "-").split(whereSeparator: \.isWhitespace).joined(separator: " ").prefix(200))
                return cells + [Table.Cell(instance.health, look)] + (showsOutput ? [Table.Cell(output)] : [])
            }
            return table.rendered(for: terminal)
        }
        for note in answer.notes ?? [] where !client.json {
            Console.complain("note: \(note.shown())")
        }
    }
}
