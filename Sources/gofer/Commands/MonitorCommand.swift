// SPDX-License-Identifier: Apache-2.0
// gofer monitor

internal import ArgumentParser
internal import GoferBroke
internal import GoferBrokeAgent
internal import Logging

/// `gofer monitor`
struct MonitorCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "monitor",
        abstract: "Prints a running node's log until it is interrupted.",
        discussion: """
            It shows new lines only. --log-level may be more detailed than the node's own level, and does not change what the node \
            writes to its own log.

            Examples:

              gofer monitor
              gofer monitor --log-level debug --node web-1
              gofer monitor --log-level warning --json
            """
    )

    private static let levels = Logger.Level.allCases.map(\.rawValue)

    @Option(
        name: .long,
        help: ArgumentHelp("The lowest level to show: \(Self.levels.joined(separator: ", ")).", valueName: "level"),
        completion: .list(Self.levels)
    )
    var logLevel = "info"
    @OptionGroup var client: ClientOptions

    func run() throws {
        let level = self.logLevel.lowercased() == "warn" ? "warning" : self.logLevel.lowercased()
        guard Self.levels.contains(level) else {
            throw CommandFailure.usage("unknown --log-level \(self.logLevel.quoted); the levels are \(Self.levels.joined(separator: ", "))")
        }
        let message = Requests.Monitor(level: level)
        let terminal = Terminal.current()
        let isJSON = self.client.json
        try self.client.session().follow(message, whileRead: Console.output) { payload throws(CommandFailure) in
            try Console.write(line: isJSON ? ShownJSON.line(payload) : try Self.line(payload, for: terminal))
        }
    }

    static func line(_ payload: [UInt8], for terminal: Terminal) throws(CommandFailure) -> String {
        let word: EventWord = try NodeSession.decode(payload)
        guard word.event == "log" || word.event == "started" else { return try StreamText.eventLine(payload, for: terminal) }
        let entry: LogAnswer = try NodeSession.decode(payload)
        guard word.event == "log" else { return "\(entry.time.shown()) showing new log lines from level \(entry.level.shown()) up" }
        return LogLine.text(
            time: entry.time.shown(),
            level: Logger.Level(rawValue: entry.level) ?? .info,
            message: entry.message,
            metadata: entry.metadata.mapValues { .string($0) }
        )
    }
}
