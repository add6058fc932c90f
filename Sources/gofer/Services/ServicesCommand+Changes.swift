// SPDX-License-Identifier: Apache-2.0
// gofer services remove, drain, resume and report

internal import ArgumentParser
internal import GoferBroke
internal import GoferBrokeAgent
internal import GoferBrokeConfiguration

extension ServicesCommand {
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

        @Argument(help: ArgumentHelp("The services or ids to remove.", valueName: "name")) var names: [String]
        @OptionGroup var client: ClientOptions

        func run() throws {
            try ServicesCommand.change(ServiceRequest(op: .remove, names: self.names), through: self.client)
        }
    }

    struct Drain: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "drain",
            abstract: "Stops offering a node's services, without stopping them.",
            discussion: """
                It returns when the DNS server of every member has the change, or after 3 s with a note. Proxies keep sending \
                requests until their next lookup, so wait for that before you stop the server. A drain of the whole node also \
                covers instances that are added later.

                Examples:

                  gofer services drain web --node web-1
                  gofer services drain --node web-1
                """
        )

        @Argument(help: ArgumentHelp("The services or ids to drain (default: all of the node).", valueName: "name")) var names: [String] =
            []
        @Option(help: ArgumentHelp("Change this member instead, which must embed the library.", valueName: "name")) var member: String?
        @Flag(help: "Exit with status 75 if a DNS server has not confirmed.") var strict = false
        @OptionGroup var client: ClientOptions

        func run() throws {
            let request = ServiceRequest(op: .drain, names: self.names)
            try ServicesCommand.change(request, of: self.member, isStrict: self.strict, through: self.client)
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

        @Argument(help: ArgumentHelp("The services or ids to resume (default: all of the node).", valueName: "name")) var names: [String] =
            []
        @Option(help: ArgumentHelp("Change this member instead, which must embed the library.", valueName: "name")) var member: String?
        @OptionGroup var client: ClientOptions

        func run() throws {
            try ServicesCommand.change(ServiceRequest(op: .resume, names: self.names), of: self.member, through: self.client)
        }
    }

    struct Report: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "report",
            abstract: "Reports the health of an instance that has a TTL check, and renews the TTL.",
            discussion: """
                The exit status is 2 if the node has no such instance or check.

                Examples:

                  gofer services report worker
                  gofer services report worker failing --output "queue is full"
                """
        )
        private static let states = ["healthy", "warning", "starting", "failing"]

        @Argument(help: "The instance's id, which by default is the name of its service.") var id: String?
        @Argument(help: "healthy, warning, starting or failing.", completion: .list(Self.states)) var health = "healthy"
        @Option(help: ArgumentHelp("The cause, which all members can read.", valueName: "text")) var output: String?
        @Option(help: ArgumentHelp("One of several TTL checks: ttl, ttl-2 and so on (default: all).", valueName: "id")) var check: String?
        @OptionGroup var client: ClientOptions

        func run() throws {
            guard let id = self.id else {
                return try List.list("report", through: self.client, hint: "to report an instance's health, add its id")
            }
            guard Self.states.contains(self.health.lowercased()) else {
                throw CommandFailure.usage("expected healthy, warning, starting or failing, found \(self.health.quoted)")
            }
            var request = ServiceRequest(op: .report, names: [id])
            request.report = ServiceRequest.Report(health: self.health.lowercased(), check: self.check, output: self.output ?? "")
            try ServicesCommand.change(request, through: self.client)
        }
    }

    static func change(_ request: ServiceRequest, of member: String? = nil, isStrict: Bool = false, through client: ClientOptions)
        throws
    {
        // An unset shell variable must not drain the whole node.
        guard !request.names.contains(""), member != "" else { throw CommandFailure.usage("expected a name, found an empty value") }
        let answer = try member.map { try self.askApplication($0, request, through: client) } ?? self.askNode(request, through: client)
        if isStrict, !answer.unconfirmedMembers.isEmpty {
            let note = ServiceAnswer.note(onUnconfirmed: answer.unconfirmedMembers)
            throw CommandFailure(.temporary, .timedOut, "the drain is in force, but \(note.shown())")
        }
        try self.print(answer, for: client)
        // A rolling restart must not go on to the next machine.
        if request.op == .resume, let instance = answer.services.first(where: { !ServiceInstance.Health(rawValue: $0.health).isOffered }) {
            throw CommandFailure(.temporary, .timedOut, "\(instance.service.quoted) is resumed, but is still \(instance.health.shown())")
        }
        // A catch-all handler of an older release answers the request without draining anything.
        if request.op == .drain, let member, answer.services.contains(where: { ServiceInstance.Health(rawValue: $0.health).isOffered }) {
            throw CommandFailure(.temporary, .timedOut, "node \(member.quoted) has answered, but its instances are still offered")
        }
    }

    private static func askNode(_ request: ServiceRequest, through client: ClientOptions) throws -> ServiceAnswer {
        do {
            return try self.ask(request, through: client)
        } catch let error as CommandFailure {
            switch (error.failure.code, request.op) {
            case (.noHandler, .drain), (.noHandler, .resume): return try self.askApplication(nil, request, through: client)
            case (.notFound, .drain), (.notFound, .resume), (.notFound, .remove):
                // Release 0.3 expects names in lower case.
                let names = request.names.map { $0.lowercased() }
                guard names != request.names else { throw error }
                return try self.ask(ServiceRequest(op: request.op, names: names), through: client)
            case (.badRequest, .register) where error.failure.message.hasSuffix("not valid JSON"),
                (.badRequest, .report) where error.failure.message.hasSuffix("not valid JSON"):
                throw CommandFailure(.failed, .badRequest, "the node runs an older release that knows only NAME=PORT; upgrade the node")
            default: throw error
            }
        }
    }

    /// Drains or resumes through the topic that the library serves. Nil means the node that the client is connected to.
    private static func askApplication(_ member: String?, _ request: ServiceRequest, through client: ClientOptions) throws -> ServiceAnswer
    {
        var message = ClientRequestMessage(.request)
        let session = try client.session(forCall: &message)
        guard member != session.node else { return try self.askNode(request, through: client) }
        let member = member ?? session.node
        (message.name, message.node) = (ServiceInstance.drainTopic, member)
        for text in request.names.isEmpty ? ["\(request.op)"] : request.names.map({ "\(request.op) \($0)" }) {
            message.payload = ClientPayload(Array(text.utf8))
            do {
                _ = try session.ask(message, ReplyAnswer.self)
            } catch {
                switch error.failure.code {
                case .noHandler:
                    let advice = "it is an older release; run the command on that node, or change its tag service.NAME with gofer tags"
                    throw CommandFailure(.failed, .noHandler, "node \(member.quoted) does not manage services by request: \(advice)")
                case .handlerFailed:
                    let cause = "it has no such instance, or it is a gofer node, which only its own clients can change (use --node)"
                    throw CommandFailure(.failed, .handlerFailed, "node \(member.quoted) refused \(text.quoted): \(cause)")
                default: throw error
                }
            }
        }
        var wait = ServiceRequest(op: request.op == .drain ? .awaitDrain : .awaitResume, names: request.names)
        wait.member = member
        if let answer = try? self.ask(wait, through: client) { return answer }
        let advice = "to wait, use --member on a gofer node"
        guard request.op == .resume else { return ServiceAnswer(showing: [], unconfirmed: ["all; \(advice)"]) }
        return ServiceAnswer(showing: [], notes: ["the instances are resumed, but may not be healthy yet; \(advice)"])
    }
}
