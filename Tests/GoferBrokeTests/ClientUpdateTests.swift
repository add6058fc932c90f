// SPDX-License-Identifier: Apache-2.0
// A client's atomic update.

import GoferBroke
import Testing

@Suite struct ClientUpdateTests {
    @Test func updatesOfAClientAndOfItsNodeLoseNoCount() async throws {
        try await ClientFixture.run { fixture, client in
            let node = try await fixture.start()
            try await withThrowingTaskGroup(of: Void.self) { group in
                for _ in 0..<4 {
                    group.addTask { for _ in 0..<25 { try await client.update(.limit) { ($0 ?? 0) + 1 } } }
                }
                group.addTask { for _ in 0..<100 { try await node.update(.limit) { ($0 ?? 0) + 1 } } }
                try await group.waitForAll()
            }
            #expect(try await client.values(of: .limit, from: .live).map(\.value) == [200])
            let error = await #expect(throws: GoferBrokeError.self) {
                try await client.update(DeltaKey<Bool>("limits", "max")) { _ in true }
            }
            #expect(error?.code == .wrongType)
        }
    }
}
