// SPDX-License-Identifier: Apache-2.0
// The value of the Date header.

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

enum HTTPDate {
    static let months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"]
    private static let days = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"]

    /// Such as `Sun, 06 Nov 1994 08:49:37 GMT`. `strftime` would use the names of the application's locale.
    static var now: String {
        var (seconds, parts) = (time(nil), tm())
        gmtime_r(&seconds, &parts)
        let padded = [parts.tm_mday, parts.tm_hour, parts.tm_min, parts.tm_sec].map { $0 < 10 ? "0\($0)" : "\($0)" }
        let date = "\(padded[0]) \(self.months[Int(parts.tm_mon)]) \(parts.tm_year + 1900)"
        return "\(self.days[Int(parts.tm_wday)]), \(date) \(padded[1]):\(padded[2]):\(padded[3]) GMT"
    }
}
