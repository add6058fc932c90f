// SPDX-License-Identifier: Apache-2.0
// Sets up the export of spans for a process with one node.

package import GoferBroke
internal import Instrumentation
package import Logging
internal import NIOCore
internal import NIOPosix
internal import Tracing

/// Exports the process's spans as OTLP over HTTP, as the OTEL_* environment variables say.
package struct OTLPTracing: Sendable {
    private let settings: OTLPSettings
    private let exporter: OTLPExporter
    private let logger: Logger

    /// Installs the process's tracer, which is possible only once. Call it before making the node.
    ///
    /// Returns nil, and starts nothing, if no endpoint is set or export is not possible. Bad values are logged as warnings.
    package static func bootstrap(environment: [String: String], logger: Logger) -> OTLPTracing? {
        let reader = OTLPEnvironment(variables: environment) {
            logger.warning("tracing configuration warning", metadata: ["warning": "\($0)"])
        }
        guard let settings = reader.settings() else { return nil }
        // Like the tracer, the thread lasts as long as the process.
        let exporter = OTLPExporter(settings: settings, loop: MultiThreadedEventLoopGroup(numberOfThreads: 1).next())
        InstrumentationSystem.bootstrap(OTLPTracer(sampler: settings.sampler) { exporter.add($0) })
        return OTLPTracing(settings: settings, exporter: exporter, logger: logger)
    }

    /// Begins to export. The spans are attributed to `node`, which also lists the exporter's problems.
    package func start(on node: GossipNode) {
        var resource: SpanAttributes = [:]
        resource["service.name"] = "gofer"
        resource["service.version"] = CoreVersion.text
        resource["service.instance.id"] = "\(node.cluster)/\(node.name)"
        resource["goferbroke.cluster"] = node.cluster
        for (key, value) in self.settings.resource { resource[key] = value }
        self.exporter.start(resource: resource, runtime: node.runtime)
        self.logger.info("exporting spans", metadata: ["collector": "\(self.settings.endpoint.authority)"])
    }

    /// Sends the last spans. It blocks for at most a second. Call it once, after the node has stopped.
    package func finish() {
        guard let lostCount = try? self.exporter.finish(within: .seconds(1)).wait(), lostCount > 0 else { return }
        self.logger.warning("some spans were not exported", metadata: ["count": "\(lostCount)"])
    }
}
