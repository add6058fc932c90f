// SPDX-License-Identifier: Apache-2.0
// gofer services

internal import ArgumentParser

/// `gofer services`
struct ServicesCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "services",
        abstract: "Lists the cluster's services, or changes those of a node.",
        discussion: """
            An instance is a port with a service's name. gofer node --service declares one, --check watches it, and --dns \
            lets any program find the healthy instances. Changes made here are kept in the node's data directory, if it has one. \
            See docs/build/SERVICES.md.

            Examples:

              gofer services
              gofer services web --json
              gofer services add api=9000 --node web-1
              gofer services drain web --node web-1
            """,
        subcommands: [List.self, Watch.self, Add.self, Remove.self, Drain.self, Resume.self, Report.self],
        defaultSubcommand: List.self
    )
}
