// SPDX-License-Identifier: Apache-2.0
// Other processes of this program that take part in a measurement.

internal import ArgumentParser
internal import CGoferBrokeBench
internal import Dispatch
internal import GoferBroke
internal import GoferBrokeConfiguration

#if canImport(FoundationEssentials)
    internal import FoundationEssentials
#else
    internal import Foundation
#endif
#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// Another process of this program, which ends with this one at the latest.
final class BenchProcess {
    /// Its process id.
    var id: Int32 { self.child.id }
    private let child: ChildProcess
    /// Nothing is written to it. It ends with this process, however that ends.
    private let input: ChildProcess.Pipe
    private let output: ChildProcess.Pipe
    /// The wait status, once the process is reaped. From then on, another process may have its id.
    private var status: ChildProcess.Ending?

    /// Starts `gofer` with these arguments.
    ///
    /// - Parameters:
    ///   - options: Those of `gofer bench child`, which runs it.
    ///   - isSilent: What it says on standard error is not seen.
    ///   - isShown: What it prints is seen, and not for ``figures()``.
    init(_ arguments: [String], options: [String] = [], isSilent: Bool = false, isShown: Bool = false) throws {
        let (input, output) = (try ChildProcess.Pipe(isInput: true), try ChildProcess.Pipe())
        // figures() waits for the output.
        _ = fcntl(output.readEnd, F_SETFL, 0)
        var path = [CChar](repeating: 0, count: Int(PATH_MAX))
        let isKnown = gb_bench_program_path(&path, path.count)
        let program = (isKnown ? String(validating: path.prefix { $0 != 0 }, as: UTF8.self) : nil) ?? ProcessArguments.all[0]
        // What the user's environment says of nodes is not meant for these.
        let environment = Environment.all.filter { !$0.key.hasPrefix(ConfigurationEnvironment.prefix) }
        self.child = try ChildProcess(
            [program, "bench", "child"] + options + arguments,
            environment: environment,
            input: .pipe(input),
            output: isShown ? .inherited : .pipe(output),
            errors: isSilent ? .null : .inherited,
            hasOwnGroup: false
        )
        output.closeWriteEnd()
        (self.input, self.output) = (input, output)
    }

    deinit {
        self.send(SIGKILL)
        self.reap()
    }

    /// Sends a signal, as long as it runs.
    func send(_ signal: Int32) {
        if self.status == nil {
            kill(self.id, signal)
        }
    }

    /// The figures that it prints, one JSON object, when it has ended.
    func figures() async throws -> [String: Double] {
        /// A field that is not a number is left out.
        struct Figure: Decodable {
            let value: Double?

            init(from decoder: any Decoder) { self.value = try? decoder.singleValueContainer().decode(Double.self) }
        }
        let output = self.output.readEnd
        let data: Data = await withCheckedContinuation { continuation in
            // Blocks: not on a thread that tasks share.
            DispatchQueue(label: "gofer.bench").async { continuation.resume(returning: readToEnd(output)) }
        }
        try self.waitForEnd()
        guard let object = try? JSONDecoder().decode([String: Figure].self, from: data) else { throw Self.failure }
        return object.compactMapValues(\.value)
    }

    /// Blocks until it has ended; throws where it failed.
    func waitForEnd() throws(CommandFailure) {
        self.reap()
        guard self.status == .exited(0) else { throw Self.failure }
    }

    private func reap() {
        guard self.status == nil else { return }
        self.status = self.child.reap(waits: true)
    }

    private static let failure = CommandFailure(.failed, .failed, "a process of the measurement failed")
}

/// Blocks until the other end of a pipe is closed, and returns what was written to it.
private func readToEnd(_ descriptor: Int32) -> Data {
    var data = Data()
    var buffer = [UInt8](repeating: 0, count: 4_096)
    while true {
        let count = read(descriptor, &buffer, buffer.count)
        guard count > 0 || (count < 0 && errno == EINTR) else { return data }
        data.append(contentsOf: buffer.prefix(max(count, 0)))
    }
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
            _ = readToEnd(STDIN_FILENO)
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
    static var kilobytes: Double { self.kilobytes(ofProcess: getpid()) }

    /// The same for another process.
    static func kilobytes(ofProcess id: Int32) -> Double { Double(gb_bench_private_kb(id)) }

    /// The most that was resident, its code included.
    static var peakKilobytes: Double { Double(gb_bench_peak_kb()) }
}
