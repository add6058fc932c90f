// SPDX-License-Identifier: Apache-2.0
// gofer version

internal import ArgumentParser
internal import GoferBroke

/// `gofer version`
struct VersionCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "version",
        abstract: "Prints the version of this program.",
        discussion: """
            gofer info shows the version of a running node.

            Examples:

              gofer version
              gofer version --json
            """
    )

    @Flag(name: .long, help: "Print JSON.") var json = false

    func run() throws {
        try Console.write(line: self.json ? JSONText.object([("version", .text(CoreVersion.text))]) : CoreVersion.text)
    }
}
