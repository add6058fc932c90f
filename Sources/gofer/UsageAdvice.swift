// SPDX-License-Identifier: Apache-2.0
// Turns an error of the argument parser into a sentence that says what to type.

internal import ArgumentParser
internal import GoferBrokeAgent

/// What to say about a command line that the argument parser refused.
struct UsageAdvice {
    private let arguments: [String]
    /// The words at the start of the command line that name a command, such as `config set`.
    private var path: [String] = []
    private var command: any ParsableCommand.Type = Gofer.self

    init(_ arguments: [String]) {
        self.arguments = arguments
        for word in arguments {
            guard let subcommand = Self.subcommand(word, of: self.command) else { break }
            self.path.append(word)
            self.command = subcommand
        }
    }

    /// The sentence. Text for people ends with the command that shows the matching help.
    func sentence(for error: any Error, isJSON: Bool) -> String {
        let message = Gofer.message(for: error).split(separator: "\n").first.map(String.init) ?? "invalid command line"
        let sentence = CommandLineFixes.unknownCommand(in: self.arguments) ?? self.misplacedOption() ?? self.explained(message)
        guard !isJSON else { return sentence }
        let help = (["gofer", "help"] + self.path).joined(separator: " ")
        return sentence + (sentence.hasSuffix(".") || sentence.hasSuffix("?") ? " See \(help)." : "; see \(help)")
    }

    private static func subcommand(_ name: String, of command: any ParsableCommand.Type) -> (any ParsableCommand.Type)? {
        command.configuration.subcommands.first { $0.configuration.commandName == name }
    }

    private func misplacedOption() -> String? {
        let rest = self.arguments.dropFirst(self.path.count)
        guard self.command.configuration.defaultSubcommand == nil, let option = rest.first, option.hasPrefix("-") else { return nil }
        var (command, words, others) = (self.command, self.path, [String]())
        for word in rest {
            // A node can have the name of a command.
            if others.last != "--node", let subcommand = Self.subcommand(word, of: command) {
                command = subcommand
                words.append(word)
            } else {
                others.append(word)
            }
        }
        guard words.count > self.path.count else { return nil }
        return "put \(option.quoted) after the command: gofer \((words + others).joined(separator: " "))"
    }

    /// The parser's error types are not public, so its messages are matched as text.
    private func explained(_ message: String) -> String {
        if message.hasPrefix("Unknown option '"), let option = message.split(separator: "'").dropFirst().first {
            if self.path == ["services", "add"], option == "--check" {
                return
                    "Unknown option '--check'; give checks to gofer node --check or the key Checks, or use --ttl with gofer services report"
            }
            // The parser's own suggestion allows three edits, which turns --port into --mode.
            let suggestion = CommandSuggestion.bestOption(for: String(option), among: self.options, isNode: self.path == ["node"])
            return "Unknown option '\(option)'" + (suggestion.map { ". Did you mean '--\($0)'?" } ?? "")
        }
        let isUnexpected = message.hasPrefix("Unexpected argument") || message.drop(while: \.isNumber).hasPrefix(" unexpected arguments")
        switch self.path {
        case ["get"] where message.hasPrefix("Missing expected argument"):
            return "\(message); the owner comes first: gofer get OWNER GROUP KEY (gofer list GROUP KEY reads all owners, "
                + "and gofer shared get GROUP KEY a shared value)"
        case ["services"] where isUnexpected:
            // The parser took the first word for the name of a service to list.
            let suggestion = CommandSuggestion.best(forCommandLine: Array(self.arguments.dropFirst()), among: [])
            guard let suggestion, suggestion.hasPrefix("services ") else { return message }
            return "\(message); did you mean \(suggestion)?"
        case ["node"] where isUnexpected:
            return "\(message); to name the node, use --name NAME"
        case ["leave"] where isUnexpected, ["info"] where isUnexpected, ["wait"] where isUnexpected, ["members"] where isUnexpected:
            return "\(message); to choose the node, use --node NAME"
        default:
            return message
        }
    }

    /// The command's long options without their dashes. The parser publishes them only in its help.
    private var options: [String] {
        let help = Gofer.helpMessage(for: self.command.configuration.defaultSubcommand ?? self.command, columns: 1_000)
        let words = help.split(separator: "\n").filter { $0.hasPrefix("  -") }.flatMap { line in
            line.split { $0 == " " || $0 == "," || $0 == "/" }.prefix { $0.hasPrefix("-") }
        }
        return words.filter { $0.hasPrefix("--") }.map { String($0.dropFirst(2)) }
    }
}
