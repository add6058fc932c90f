// SPDX-License-Identifier: Apache-2.0
// The JSON of join, forget, monitor and of problems. docs/reference/CLIENT.md describes the fields.

internal import GoferBrokeConfiguration

/// The answer to `join`.
package struct JoinAnswer: Codable, Sendable, Hashable {
    /// The outcome for one address.
    package struct Seed: Codable, Sendable, Hashable {
        /// `HOST:PORT`
        package var address: String
        /// Whether a member answered there.
        package var joined: Bool
        /// The name of that member.
        package var member: String?
        /// The error code of a failure.
        package var code: String?
        /// The cause of a failure.
        package var message: String?

        /// Whether the node tries this address again.
        package var isRetried: Bool {
            !self.joined && !JoinOutcome.permanentFailures.contains { ClientFailure.Code($0).rawValue == self.code }
        }

        init(_ outcome: JoinOutcome) {
            self.address = outcome.seed.description
            switch outcome.result {
            case .success(let member):
                self.joined = true
                self.member = member
            case .failure(var error):
                // The operation only repeats the address.
                error.operation = ""
                let failure = ClientFailure(error)
                self.joined = false
                self.code = failure.code.rawValue
                self.message = failure.message
            }
        }
    }

    /// The node that answers.
    package var node: String
    /// One outcome for each distinct address, in the order of the request.
    package var seeds: [Seed]
}

/// The answer to `forget`.
package struct ForgetAnswer: Codable, Sendable, Hashable {
    /// The member that was removed.
    package var node: String
    /// Always true.
    package var forgotten = true
}

/// The answer to `forget_missing`.
package struct ForgetMissingAnswer: Codable, Sendable, Hashable {
    /// How many members the node was missing.
    package var count: Int
}

/// A problem in the answer to `info`.
package struct ProblemAnswer: Codable, Sendable, Hashable {
    /// A stable name in snake case.
    package var code: String
    /// How serious it is.
    package var severity: String
    /// What is wrong.
    package var summary: String
    /// What to do.
    package var advice: String
    /// When it began, in RFC 3339.
    package var since: String
    /// In the report of a survey: the other end, if the problem lies between the node and one member.
    package var member: String?
}

/// A `log` element of `monitor`.
package struct LogAnswer: Codable, Sendable, Hashable {
    /// When it was logged, in RFC 3339.
    package var time: String
    /// The name of the log level.
    package var level: String
    /// The constant part of the line.
    package var message: String
    /// The details.
    package var metadata: [String: String]
}

/// The answer to `capabilities`.
package struct CapabilitiesAnswer: Codable, Sendable {
    /// The fields of each verb.
    var verbs: [String: [String]]

    package func has<Request: ClientRequestMessage>(_ field: Request.CodingKeys, of type: Request.Type) -> Bool {
        self.verbs[Request.verb.rawValue]?.contains(field.stringValue) == true
    }
}
