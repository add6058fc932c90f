// SPDX-License-Identifier: Apache-2.0
// The standard process metrics of Prometheus' client libraries.

#if canImport(Darwin)
    internal import Darwin
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Glibc
#endif

extension MetricsText {
    /// Leaves out what /proc does not provide, which is everything on systems other than Linux.
    mutating func addProcess() {
        #if os(Linux)
            self.prefix = "process_"
            if let status = ProcessStatus() {
                self.family("cpu_seconds_total", .counter, "User and system CPU time.")
                self.sample(real: status.cpuSeconds)
                self.gauge("resident_memory_bytes", real: status.residentBytes, "Resident memory.")
                self.gauge("virtual_memory_bytes", real: status.virtualBytes, "Virtual memory.")
                self.gauge("threads", real: status.threads, "Threads.")
            }
            if let time = ProcessStatus.startTime {
                self.gauge("start_time_seconds", real: time, "When the process started, in Unix time.")
            }
            if let count = ProcessStatus.openFileCount() {
                self.gauge("open_fds", count, "Open file descriptors.")
            }
            self.gauge("max_fds", sysconf(Int32(_SC_OPEN_MAX)), "The limit of open file descriptors.")
        #endif
    }
}

#if os(Linux)
    /// Fields of /proc/self/stat; see proc(5).
    private struct ProcessStatus {
        let cpuSeconds: Double
        let threads: Double
        let secondsFromBootToStart: Double
        let virtualBytes: Double
        let residentBytes: Double

        /// Computed once, so that an adjustment of the clock does not look like a restart.
        static let startTime: Double? = ProcessStatus().map { status in
            let boot = Self.seconds(of: CLOCK_REALTIME) - Self.seconds(of: CLOCK_BOOTTIME)
            return ((boot + status.secondsFromBootToStart) * 100).rounded() / 100
        }

        init?() {
            let file = open("/proc/self/stat", O_RDONLY | O_CLOEXEC)
            guard file >= 0 else { return nil }
            defer { close(file) }
            var bytes = [UInt8](repeating: 0, count: 2_048)
            let count = read(file, &bytes, bytes.count)
            // The second field is the command's name, which may contain spaces and parentheses.
            guard count > 0, let end = bytes[..<count].lastIndex(of: UInt8(ascii: ")")) else { return nil }
            let fields = bytes[end..<count].split(separator: UInt8(ascii: " "), maxSplits: 23)
            guard fields.count > 23 else { return nil }
            func field(_ number: Int) -> Double { Double(String(decoding: fields[number - 2], as: UTF8.self)) ?? 0 }
            let ticks = Double(sysconf(Int32(_SC_CLK_TCK)))
            self.cpuSeconds = (field(14) + field(15)) / ticks
            self.threads = field(20)
            self.secondsFromBootToStart = field(22) / ticks
            self.virtualBytes = field(23)
            self.residentBytes = field(24) * Double(sysconf(Int32(_SC_PAGESIZE)))
        }

        static func openFileCount() -> Int? {
            guard let directory = opendir("/proc/self/fd") else { return nil }
            defer { closedir(directory) }
            var count = 0
            while readdir(directory) != nil { count += 1 }
            // Not counted: ".", ".." and the descriptor of this listing.
            return max(count - 3, 0)
        }

        private static func seconds(of clock: clockid_t) -> Double {
            var time = timespec()
            clock_gettime(clock, &time)
            return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
        }
    }
#endif
