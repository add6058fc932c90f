// SPDX-License-Identifier: Apache-2.0
// The keys of the file store of `gofer node`.

extension NodeConfiguration {
    package struct Files: Sendable, Hashable {
        /// Bytes that the file store may hold.
        package var quota = 10 << 30
        /// Bytes a second in each direction; 0 means no limit.
        package var rateLimit = 0
    }

    static let fileSettings: [Setting<NodeConfiguration>] = [
        .size("FileQuota", \.files.quota, 0...(1 << 50), .restart, "Disk space for the files of `gofer file`; 0 turns the file store off"),
        .size("FileRateLimit", \.files.rateLimit, 0...(1 << 40), .restart, "Bytes of files per second in each direction; 0 for no limit"),
    ]
}
