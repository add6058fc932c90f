// SPDX-License-Identifier: Apache-2.0
// Runs without a node: swift test --package-path Examples/shop/prices

import GoferBroke
import Testing

@testable import Prices

@Test func teaIsCheaperDuringASale() async throws {
    let storefront = try await WebServer { _ in "EUR" }
    let serving = Task { try await storefront.run() }
    defer { serving.cancel() }

    let gofer = FakeClient()
    try gofer.setInstances(of: "storefront", ports: [storefront.port])
    let page = try await PricePage(gofer)
    #expect(try await page.text(port: 1).contains("tea costs 4 EUR"))

    try gofer.setShared(SharedKey<Bool>("flags", "sale"), to: true)
    #expect(try await page.text(port: 1).contains("tea costs 3 EUR"))
}
