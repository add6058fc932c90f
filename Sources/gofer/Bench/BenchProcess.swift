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
    let id: Int32
    /// Nothing is written to it. It ends with this process, however that ends.
    private let input: ChildProcess.Pipe
    private let output: ChildProcess.Pipe
    /// The wait status, once the process is reaped. From then on, another process may have its id.
    private var status: Int32?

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
        self.id = try Self.spawn(
            ["bench", "child"] + options + arguments,
            input: input.readEnd,
            output: isShown ? nil : output.writeEnd,
            isSilent: isSilent
        )
        output.closeWriteEnd()
        (self.input, self.output) = (input, output)
    }

    deinit {
        self.send(SIGKILL)
        self.reap()
    }

    /// Unlike a `ChildProcess`, this process may share the terminal, and it chooses its own process group.
    private static func spawn(_ arguments: [String], input: Int32, output: Int32?, isSilent: Bool) throws(CommandFailure) -> Int32 {
        var path = [CChar](repeating: 0, count: Int(PATH_MAX))
        let isKnown = gb_bench_program_path(&path, path.count)
        let program = (isKnown ? String(validating: path.prefix { $0 != 0 }, as: UTF8.self) : nil) ?? CommandLine.arguments[0]
        func check(_ code: Int32) throws(CommandFailure) {
            guard code != 0 else { return }
            throw CommandFailure(.failed, .failed, "cannot run \(program.quoted): \(String(cString: strerror(code)))")
        }
        #if canImport(Darwin)
            var actions: posix_spawn_file_actions_t?
            var attributes: posix_spawnattr_t?
        #else
            var actions = posix_spawn_file_actions_t()
            var attributes = posix_spawnattr_t()
        #endif
        try check(posix_spawn_file_actions_init(&actions))
        defer { posix_spawn_file_actions_destroy(&actions) }
        try check(posix_spawnattr_init(&attributes))
        defer { posix_spawnattr_destroy(&attributes) }
        try check(posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO))
        if let output { try check(posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO)) }
        if isSilent { try check(posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null", O_WRONLY, 0)) }
        // The threads that run tasks block most signals, and the child must not inherit that.
        var signals = sigset_t()
        sigemptyset(&signals)
        try check(posix_spawnattr_setsigmask(&attributes, &signals))
        try check(posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETSIGMASK)))

        // What the user's environment says of nodes is not meant for these.
        let environment = Environment.all.filter { !$0.key.hasPrefix(ConfigurationEnvironment.prefix) }
        let variables: [UnsafeMutablePointer<CChar>?] = environment.map { strdup("\($0.key)=\($0.value)") }
        let words: [UnsafeMutablePointer<CChar>?] = ([program] + arguments).map { strdup($0) }
        defer {
            for copy in words + variables {
                free(copy)
            }
        }
        var child: pid_t = 0
        try check(posix_spawnp(&child, program, &actions, &attributes, words + [nil], variables + [nil]))
        return child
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
        guard self.status == 0 else { throw Self.failure }
    }

    private func reap() {
        guard self.status == nil else { return }
        var status: Int32 = 0
        while waitpid(self.id, &status, 0) < 0, errno == EINTR {}
        self.status = status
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
