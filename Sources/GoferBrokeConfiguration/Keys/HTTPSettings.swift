// SPDX-License-Identifier: Apache-2.0
// The keys of the HTTP server of `gofer node`.

extension NodeConfiguration {
    package struct HTTP: Sendable, Hashable {
        /// Nil turns the server off.
        package var port: UInt16?
        package var host = "localhost"
        /// Names that the `Host` header may have, separated by commas.
        package var allowedHosts = ""
        package var usesTLS = false
    }

    static let httpSettings: [Setting<NodeConfiguration>] = [
        .optionalPort("HTTPPort", \.http.port, .restart, "The port for metrics, health checks, the JSON API and the web page"),
        .host("HTTPHost", \.http.host, .restart, "The address that the HTTP server listens on"),
        .name(
            "HTTPAllowedHosts",
            \.http.allowedHosts,
            bytes: 0...4_096,
            .restart,
            "Further DNS names under which browsers reach the HTTP server, separated by commas"
        ),
        .boolean("HTTPUseTLS", \.http.usesTLS, .restart, "Whether the HTTP port serves only HTTPS, with the node's certificate"),
    ]
}
