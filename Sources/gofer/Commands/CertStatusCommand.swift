// SPDX-License-Identifier: Apache-2.0
// gofer cert status

internal import ArgumentParser
internal import GoferBroke

/// `gofer cert status`
struct CertStatusCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Lists the TLS mode and the credentials of every member.",
        discussion: """
            OWN identifies the shared key that a member dials with, or the CA that issued its certificate. TRUSTED lists the keys \
            or CAs that it accepts. During a rotation, switch to a new key or CA only when every member trusts it.

            Examples:

              gofer cert status
              gofer cert status --node web-1 --json
            """
    )

    @OptionGroup var client: ClientOptions

    func run() throws {
        let (answer, payload) = try self.client.session().ask(ClientRequestMessage(.security), SecurityAnswer.self)
        try self.client.print(payload) { Self.text(answer, for: $0) }
    }

    /// A table of the members. Certificates that expired before `now` are marked.
    static func text(_ answer: SecurityAnswer, now: ClientTime = .now(), for terminal: Terminal) -> String {
        var table = Table(columns: [
            .name("MEMBER"), .fixed("STATUS", sacrifice: 2), .fixed("MODE"), .fixed("PROOF", sacrifice: 3),
            .flexible("ISSUER", least: 12, sacrifice: 4), .fixed("EXPIRES"), .fixed("OWN", sacrifice: 1),
            .flexible("TRUSTED", least: 17, sacrifice: 1),
        ])
        for member in answer.members {
            // Times in RFC 3339 and UTC sort as text.
            let isExpired = member.notAfter.map { $0 < now.description } ?? false
            let expires = member.notAfter.map { "\($0.prefix(16))Z\(isExpired ? " (expired)" : "")" }
            table.rows.append([
                Table.Cell(member.name),
                Table.Cell(member.status, MembersText.look(member.status)),
                Table.Cell(member.mode, member.mode == "require" ? .good : .doubtful),
                Table.Cell(member.proof),
                Table.Cell(member.issuer ?? "-"),
                Table.Cell(expires ?? "-", isExpired ? .bad : .plain),
                Table.Cell(member.own ?? "-"),
                Table.Cell(member.trusted.isEmpty ? "-" : member.trusted.joined(separator: ",")),
            ])
        }
        return table.rendered(for: terminal)
    }
}
