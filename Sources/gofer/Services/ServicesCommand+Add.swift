// SPDX-License-Identifier: Apache-2.0
// gofer services add

internal import ArgumentParser
internal import GoferBroke
internal import GoferBrokeAgent
internal import GoferBrokeConfiguration

extension ServicesCommand {
    struct Add: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add",
            abstract: "Adds service instances to a node, or replaces those with the same ids.",
            discussion: """
                A name is a DNS label: at most 56 letters, digits and inner hyphens. Checks other than --ttl come only from \
                the node's configuration.

                Examples:

                  gofer services add web=8000 api=9000
                  gofer services add web=10.0.3.7:8000 --id web-2 --tag canary
                  gofer services add worker=7000 --ttl 30s
                """
        )

        @Argument(help: ArgumentHelp("The instances to add, as NAME=PORT or NAME=HOST:PORT.", valueName: "name=port")) var services:
            [String]
        @Option(help: "Tells the instances of a service on one node apart (default: the service's name).") var id: [String] = []
        @Option(help: "A tag of the instance. Can be repeated.") var tag: [String] = []
        @Option(help: ArgumentHelp("Metadata of the instance. Can be repeated.", valueName: "key=value")) var meta: [String] = []
        @Option(help: ArgumentHelp("Its share of requests (default: 1).", valueName: "n")) var weight: [String] = []
        @Option(help: ArgumentHelp("Offers it only for this long after each gofer services report.", valueName: "time")) var ttl: [String] =
            []
        @OptionGroup var client: ClientOptions

        func run() throws {
            let given = [("id=", self.id), ("tag=", self.tag), ("meta.", self.meta), ("weight=", self.weight)]
            let options = ServiceRegistration.text(ofOptions: given.flatMap { key, values in values.map { key + $0 } })
            var instances: [ServiceRegistration]
            do throws(ConfigurationError) {
                instances = try ServiceRegistration.parse(self.services.map { $0 + options })
                for time in self.ttl where !instances.isEmpty { instances[0].checks += try ServiceCheck.parse("ttl:" + time) }
            } catch {
                throw CommandFailure.usage(error.cause)
            }
            guard !instances.isEmpty else { throw CommandFailure.usage("expected NAME=PORT, such as web=8000") }
            guard instances.count == 1 || (options.isEmpty && self.ttl.isEmpty) else {
                throw CommandFailure.usage("--id, --tag, --meta, --weight and --ttl describe one instance; add the others separately")
            }
            var request = ServiceRequest(op: .add, ports: Dictionary(instances.map { ($0.id, $0.port) }) { $1 })
            if !instances.allSatisfy(\.isSimple) { (request.op, request.ports, request.instances) = (.register, [:], instances) }
            try ServicesCommand.change(request, through: self.client)
        }
    }
}
