// SPDX-License-Identifier: Apache-2.0
// An application's Codable errors in plain requests.

import GoferBrokeSimulation
import Testing

@testable import GoferBroke

private enum Order {
    enum Failure: Error, Codable, Equatable {
        case soldOut
        case invalid(String)
        case price(Double)
    }
}

private enum Payment {
    enum Failure: Error, Codable { case soldOut }
}

private struct Wrapped<Value: Codable & Sendable>: Error, Codable { let value: Value }

private struct Text: Error, CustomStringConvertible { let description: String }

@Suite(.cpuBound) struct HandlerErrorTests {
    private func received(_ error: any Error) -> GoferBrokeError {
        let message = EncodedError.message(for: error, isTyped: true)
        #expect(message.utf8.count <= 1_024)
        return GoferBrokeError(handlerMessage: message)
    }

    @Test func aRequestThrowsTheHandlersErrorButNotOneThatItOnlyPassesOn() async throws {
        let cluster = SimulatedCluster(seed: 1)
        let (a, b) = (try cluster.add("a"), try cluster.add("b"))
        try #require(await cluster.run(until: { cluster.isAgreed }, within: .seconds(30)))
        let (buy, relay) = (RequestKey<Int, Int>("buy"), RequestKey<Bool, Int>("relay"))
        try b.serve(buy) { _, _ in throw Order.Failure.soldOut }
        try b.serve(relay) { isTyped, _ in
            isTyped ? try await b.request(buy, 1, to: "b", throwing: Order.Failure.self) : try await b.request(buy, 1, to: "b")
        }
        try await cluster.run {
            await #expect(throws: Order.Failure.soldOut) { try await a.request(buy, 1, to: "b", throwing: Order.Failure.self) }
            await #expect(throws: Order.Failure.soldOut) { try await a.request(relay, true, to: "b", throwing: Order.Failure.self) }
            let plain = await #expect(throws: GoferBrokeError.self) { try await a.request(buy, 1, to: "b") }
            #expect(plain?.code == .handlerFailed && plain?.description == "request buy from b: the handler failed: soldOut")
            #expect(plain?.handlerError(as: Order.Failure.self) == .soldOut && plain?.handlerErrorTypeName == "Order.Failure")
            await #expect(throws: GoferBrokeError.self) { try await a.request(buy, 1, to: "b", throwing: Payment.Failure.self) }
            await #expect(throws: GoferBrokeError.self) { try await a.request(relay, false, to: "b", throwing: Order.Failure.self) }
        }
    }

    @Test func theMessageIsReadableAndStable() {
        #expect(EncodedError.message(for: Order.Failure.soldOut, isTyped: true) == #"soldOut [error@7 Order.Failure {"soldOut":{}}]"#)
        #expect(EncodedError.message(for: Text(description: "no disk"), isTyped: true) == "no disk")
        #expect(EncodedError.message(for: Order.Failure.soldOut, isTyped: false) == "soldOut")
        #expect(EncodedError.name(of: Wrapped<[String: Order.Failure]>.self) == "Wrapped<Dictionary<String,Order.Failure>>")
    }

    @Test func quotedTextIsNeverTakenForAnError() {
        let message = EncodedError.message(for: Order.Failure.soldOut, isTyped: true)
        #expect(self.received(Text(description: message)).handlerErrorTypeName == nil)
        #expect(GoferBrokeError(handlerMessage: "request buy: \(message)").handlerErrorTypeName == nil)
        #expect(self.received(Order.Failure.invalid(message)).handlerError(as: Order.Failure.self) == .invalid(message))
        for damaged in ["]", " [error@]", " [error@0]", " [error@0 Order.Failure]", " [error@0 Order.Failure {]"] {
            #expect(GoferBrokeError(handlerMessage: damaged).handlerError(as: Order.Failure.self) == nil)
        }
    }

    @Test func anErrorThatCannotTravelArrivesAsTextThatSaysWhy() {
        let fitting = Order.Failure.invalid(String(repeating: "é", count: 430))
        #expect(self.received(fitting).handlerError(as: Order.Failure.self) == fitting)
        for (error, cause) in [(Order.Failure.invalid(String(repeating: "é", count: 5_000)), "900 bytes)"), (.price(.nan), "as JSON)")] {
            let received = self.received(error)
            #expect(received.code == .handlerFailed && received.handlerErrorTypeName == nil && received.reason.hasSuffix(cause))
        }
    }
}
