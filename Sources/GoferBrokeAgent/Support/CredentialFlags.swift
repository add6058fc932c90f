// SPDX-License-Identifier: Apache-2.0
// The options for a client's credentials. Handlers inherit their environment variables.

package enum CredentialFlags {
    /// The names of these options. Each takes a value.
    package static let all = [
        "--tls-ca", "--tls-cert", "--tls-key", "--tls-key-password-file", "--tls-identity", "--cluster-key-file", "--token-file",
        "--tls-crl",
    ]

    /// The environment variable that stands in for one of ``all``.
    package static func variable(for flag: String) -> String {
        "GOFER_" + String(flag.dropFirst(2).uppercased().map { $0 == "-" ? "_" : $0 })
    }
}
