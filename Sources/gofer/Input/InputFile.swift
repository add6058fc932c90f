// SPDX-License-Identifier: Apache-2.0
// Files that are named on the command line.

internal import GoferBroke
internal import GoferBrokeAgent
internal import GoferBrokeConfiguration

/// Reading a file, or standard input, whole.
enum InputFile {
    /// The bytes of a file; `-` is what standard input has left.
    ///
    /// - Returns: At most one byte more than `limit`, which says that there are too many.
    static func bytes(of file: String, limit: Int) throws(CommandFailure) -> [UInt8] {
        guard file != "-" else { return try Console.read(limit: limit) }
        do {
            return try LocalConfigurationFileSystem().contents(of: file, limit: limit)
        } catch {
            throw CommandFailure(.failed, .failed, "cannot read \(file.quoted): \(error.description)")
        }
    }
}
