// SPDX-License-Identifier: Apache-2.0
// gofer keygen

internal import ArgumentParser
internal import GoferBrokeAgent

/// `gofer keygen`
struct KeygenCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "keygen",
        abstract: "Generates a shared key that secures a cluster.",
        discussion: """
            The key is 32 random bytes in base64. Nodes that have it encrypt their traffic and refuse all other nodes. Give every \
            node a copy of the file, and keep it secret.

            Examples:

              gofer keygen --out cluster.key
              gofer node --name web --id 1 --cluster-key-file cluster.key
            """
    )

    @Option(name: .long, help: ArgumentHelp("Write the key to a new file with mode 0600.", valueName: "file"), completion: .file())
    var out: String?
    @OptionGroup var output: CertOutput

    func run() throws {
        let key = OpenSSL.base64(try OpenSSL.randomBytes(32))
        let line = key + "\n"
        guard let path = self.out, path != "-" else {
            try self.output.write([("key", .text(key))], text: line)
            if Terminal.isErrorTerminal, !self.output.json {
                Console.complain("Keep this key in a file that only the node's user can read, and pass it with --cluster-key-file FILE.")
            }
            return
        }
        guard !PEMFile.exists(path) else {
            throw CommandFailure.failed("\(path.quoted) exists, and a key is never overwritten; choose another file")
        }
        try PEMFile(path: path, bytes: Array(line.utf8), isSecret: true).create()
        try self.output.write(
            [("file", .text(path))],
            text: """
                Wrote a new key to \(path.shown()). If it is a client's token, add it to the nodes' token file, with its role or rules.
                If it is the cluster's key, copy it to every node. A running cluster must move to TLS in steps, from TLS.Mode = accept.
                In a new cluster, start each node with:

                  \(CertificateNames.commandLine(CertificateNames.option("--cluster-key-file", path)))

                """
        )
    }
}
