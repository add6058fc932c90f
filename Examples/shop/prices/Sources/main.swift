// SPDX-License-Identifier: Apache-2.0
// Gives the price of tea, in the storefront's currency.

import GoferBroke
import Logging
import ServiceLifecycle

let gofer = try GossipClient()
let server = try await WebServer(page: PricePage(gofer).text)
let prices = gofer.announcing(server, as: ServiceDefinition("prices", port: server.port))
try await ServiceGroup(services: [gofer, prices], gracefulShutdownSignals: [.sigint, .sigterm], logger: Logger(label: "prices")).run()
