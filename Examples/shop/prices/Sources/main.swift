// SPDX-License-Identifier: Apache-2.0
// Gives the price of tea, in the storefront's currency.

import GoferBroke
import Logging
import ServiceLifecycle

let gofer = try GossipClient()
let sale = try await gofer.follow(SharedKey<Bool>("flags", "sale"), default: false)
let storefronts = try await gofer.follow(service: "storefront")

let server = try await WebServer { port in
    let storefront = try storefronts.pick()
    let currency = try await fetch("/currency", host: storefront.host ?? "", port: storefront.port)
    let isSale = sale.value
    return "prices:\(port) sale=\(isSale)\ntea costs \(isSale ? 3 : 4) \(currency)\n"
}

// The group stops its services from last to first, so callers turn away while the server still answers.
let announcement = try await gofer.announce("prices", port: server.port)
let services: [any Service] = [gofer, server, announcement]
try await ServiceGroup(services: services, gracefulShutdownSignals: [.sigint, .sigterm], logger: Logger(label: "prices")).run()
