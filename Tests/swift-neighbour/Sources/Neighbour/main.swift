// SPDX-License-Identifier: Apache-2.0
// Uses NIOSSL, Crypto, OpenSSL and libuv while its own node has a TLS link: Neighbour CA CERTIFICATE KEY SEED

import CLibuv
import COpenSSL
import Crypto
import GoferBroke
import GoferBrokeKit
import Logging
import NIOCore
import NIOEmbedded
import NIOSSL

struct WrongArguments: Error {}

func hexadecimal(_ bytes: some Sequence<UInt8>) -> String {
    bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
}

/// Returns the text as a NIOSSL server receives it from a NIOSSL client.
func sendThroughNIOSSL(_ text: String, ca: String, certificate: String, key: String) throws -> String {
    let serverConfiguration = TLSConfiguration.makeServerConfiguration(
        certificateChain: try NIOSSLCertificate.fromPEMFile(certificate).map { .certificate($0) },
        privateKey: .privateKey(try NIOSSLPrivateKey(file: key, format: .pem))
    )
    var clientConfiguration = TLSConfiguration.makeClientConfiguration()
    clientConfiguration.trustRoots = .file(ca)
    clientConfiguration.certificateVerification = .noHostnameVerification
    let server = EmbeddedChannel(handler: NIOSSLServerHandler(context: try NIOSSLContext(configuration: serverConfiguration)))
    let clientContext = try NIOSSLContext(configuration: clientConfiguration)
    let client = EmbeddedChannel(handler: try NIOSSLClientHandler(context: clientContext, serverHostname: nil))
    for channel in [server, client] {
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 0)).wait()
    }
    client.writeAndFlush(ByteBuffer(string: text), promise: nil)
    for _ in 0..<10 {
        while let bytes = try client.readOutbound(as: ByteBuffer.self) { try server.writeInbound(bytes) }
        while let bytes = try server.readOutbound(as: ByteBuffer.self) { try client.writeInbound(bytes) }
    }
    return try server.readInbound(as: ByteBuffer.self).map { String(buffer: $0) } ?? "nothing"
}

let arguments = CommandLine.arguments
guard arguments.count == 6, let seed = Endpoint(arguments[4]) else { throw WrongArguments() }
let (ca, certificate, key) = (arguments[1], arguments[2], arguments[3])
var configuration = GossipNode.Configuration(cluster: arguments[5], name: "neighbour", seeds: [seed])
configuration.security = SecurityOptions(ca: .file(ca), certificate: .file(certificate), key: .file(key))

try await withGossipNode(configuration: configuration, logger: Logger(label: "neighbour")) { [ca, certificate, key] node in
    let input = Array("abc".utf8)
    var digest = [UInt8](repeating: 0, count: Int(SHA256_DIGEST_LENGTH))
    COpenSSL.SHA256(input, input.count, &digest)
    let cache = try ClusterCache<String>(on: node, name: "hashes") { hexadecimal(Crypto.SHA256.hash(data: Array($0.utf8))) }
    let results = [
        "crypto": try await cache.value(for: "abc"),
        "libuv": String(cString: uv_version_string()),
        "nio-ssl": try sendThroughNIOSSL("hello", ca: ca, certificate: certificate, key: key),
        "openssl": hexadecimal(digest),
    ]
    for (library, result) in results {
        try await node.set(DeltaKey<String>("results", library), to: result)
    }
}
