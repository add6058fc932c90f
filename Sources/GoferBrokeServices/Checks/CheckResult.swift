// SPDX-License-Identifier: Apache-2.0

/// The result of one run of a health check.
package struct CheckResult: Sendable, Hashable {
    package var passed: Bool
    /// The cause, followed by the start of what the server or command wrote.
    package var output: String

    package init(passed: Bool, output: String) {
        (self.passed, self.output) = (passed, output)
    }
}
