// SPDX-License-Identifier: Apache-2.0
// Gives the price of tea, in the storefront's currency.

import GoferBroke
import Logging
import ServiceLifecycle

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

struct InvalidShopPort: Error {}

let environment = ProcessInfo.processInfo.environment
guard let port = UInt16(environment["SHOP_PORT"] ?? "0") else { throw InvalidShopPort() }
let gofer = try GossipClient()
let server = try await WebServer(host: environment["SHOP_HOST"] ?? "127.0.0.1", port: Int(port), page: PricePage(gofer).text)
let prices = gofer.announcing(server, as: ServiceDefinition("prices", port: server.port), healthPath: "/health")
try await ServiceGroup(services: [gofer, prices], gracefulShutdownSignals: [.sigint, .sigterm], logger: Logger(label: "prices")).run()
