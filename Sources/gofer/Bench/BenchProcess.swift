// SPDX-License-Identifier: Apache-2.0
// Other processes of this program that take part in a measurement.

internal import ArgumentParser
internal import Dispatch
internal import Foundation
internal import GoferBroke
internal import GoferBrokeConfiguration

/// Another process of this program, which ends with this one at the latest.
final class BenchProcess {
    private let process = Process()
    private let output = Pipe()

    /// Starts `gofer` with these arguments.
    ///
    /// - Parameters:
    ///   - options: Those of `gofer bench child`, which runs it.
    ///   - isSilent: What it says on standard error is not seen.
    ///   - isShown: What it prints is seen, and not for ``figures()``.
    init(_ arguments: [String], options: [String] = [], isSilent: Bool = false, isShown: Bool = false) throws {
        guard let program = Bundle.main.executableURL else {
            throw CommandFailure(.failed, .failed, "the path of this program is unknown")
        }
        self.process.executableURL = program
        self.process.arguments = ["bench", "child"] + options + arguments
        // What the user's environment says of nodes is not meant for these.
        self.process.environment = Environment.all.filter { !$0.key.hasPrefix(ConfigurationEnvironment.prefix) }
        // Nothing is written to it. It ends with this process, however that ends.
        self.process.standardInput = Pipe()
        if !isShown {
            self.process.standardOutput = self.output
        }
        if isSilent {
            self.process.standardError = FileHandle.nullDevice
        }
        try self.process.run()
    }

    deinit {
        self.send(SIGKILL)
    }

    /// Its process id.
    var id: Int32 { self.process.processIdentifier }

    /// Sends a signal, as long as it runs.
    func send(_ signal: Int32) {
        if self.process.isRunning {
            kill(self.process.processIdentifier, signal)
        }
    }

    /// The figures that it prints, one JSON object, when it has ended.
    func figures() async throws -> [String: Double] {
        let output = self.output.fileHandleForReading
        let data = await withCheckedContinuation { continuation in
            // Blocks: not on a thread that tasks share.
            DispatchQueue(label: "gofer.bench").async { continuation.resume(returning: output.readDataToEndOfFile()) }
        }
        try self.waitForEnd()
        guard let object = try? JSONSerialization.jsonObject(with: data) as? [String: Any] else { throw Self.failure }
        return object.compactMapValues { $0 as? Double }
    }

    /// Blocks until it has ended; throws where it failed.
    func waitForEnd() throws(CommandFailure) {
        self.process.waitUntilExit()
        guard self.process.terminationStatus == 0 else { throw Self.failure }
    }

    private static let failure = CommandFailure(.failed, .failed, "a process of the measurement failed")
}

/// `gofer bench child`: another command, which ends when standard input does: with the process that started it.
struct BenchChild: AsyncParsableCommand {
    static let configuration = CommandConfiguration(commandName: "child", shouldDisplay: false)

    /// A process whose group it joins; 0: a group of its own.
    @Option(name: .long) var group: Int32 = 0
    /// A folder of sockets that goes with it.
    @Option(name: .long) var folder: String?
    /// The folder of a temporary CA that is removed with it.
    @Option(name: .long) var authority: String?
    @Argument(parsing: .captureForPassthrough) var command: [String]

    func run() async throws {
        setpgid(0, self.group)
        let (folder, authority) = (self.folder, self.authority)
        // Blocks: not on a thread that tasks share.
        DispatchQueue(label: "gofer.bench.parent").async {
            _ = FileHandle.standardInput.readDataToEndOfFile()
            if let folder { SocketFolder(path: folder).remove() }
            if let authority { TemporaryTransport.remove(authority) }
            // The whole group: one that was stopped would not see the end.
            kill(0, SIGKILL)
        }
        await Main.end(with: self.command)
    }
}

/// Memory of this process.
enum OwnMemory {
    /// What it has for itself: not its code, which all processes share.
    static var kilobytes: Double {
        guard let text = try? String(contentsOfFile: "/proc/self/statm", encoding: .utf8) else { return 0 }
        let pages = text.split(separator: " ").compactMap { Double($0) }
        guard pages.count > 2 else { return 0 }
        return (pages[1] - pages[2]) * Double(sysconf(Int32(_SC_PAGESIZE))) / 1_024
    }

    /// The most that was resident, its code included. Not by `getrusage`, whose figure begins at that of the parent.
    static var peakKilobytes: Double {
        guard let text = try? String(contentsOfFile: "/proc/self/status", encoding: .utf8) else { return 0 }
        let line = text.split(separator: "\n").first { $0.hasPrefix("VmHWM:") }
        return line.flatMap { Double($0.filter(\.isNumber)) } ?? 0
    }
}
