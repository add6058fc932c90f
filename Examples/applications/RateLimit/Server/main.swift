// SPDX-License-Identifier: Apache-2.0
// The rate limiter over HTTP: RateLimitServer NAME HTTP-ADDRESS GOSSIP-ADDRESS [SEED…]

import Hummingbird
import Launch
import RateLimit

let launch = Launch(cluster: "rate-limit")
let limiter = Launch.orExit { try RateLimiter(on: launch.node, limit: 20, per: .seconds(10)) }
let router = Router()

router.get("/hello/:user") { [limiter] _, context in
    let user = try context.parameters.require("user")
    guard user.utf8.count <= 64 else { throw HTTPError(.badRequest, message: "the name of a user must have at most 64 bytes") }
    switch try await limiter.admit(user) {
    case .allowed(let remaining):
        return "hello; \(remaining) more requests are allowed\n"
    case .refused(let wait):
        throw HTTPError(.tooManyRequests, headers: [.retryAfter: "\(wait.components.seconds + 1)"], message: "too many requests")
    }
}

var web = launch.webServer(router)
web.beforeServerStarts { [limiter] in try await limiter.prepare() }
await launch.run(limiter.services(with: web))
