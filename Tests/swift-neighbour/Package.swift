// swift-tools-version: 6.2
// SPDX-License-Identifier: Apache-2.0
// A consumer with two other TLS and crypto libraries, and with system library targets under their usual names.

import PackageDescription

let package = Package(
    name: "neighbour",
    platforms: [.macOS(.v15)],
    dependencies: [
        .package(name: "goferbroke", path: "../.."),
        .package(url: "https://github.com/apple/swift-crypto", from: "4.0.0"),
        .package(url: "https://github.com/apple/swift-log", from: "1.11.0"),
        .package(url: "https://github.com/apple/swift-nio", from: "2.101.0"),
        .package(url: "https://github.com/apple/swift-nio-ssl", from: "2.37.0"),
    ],
    targets: [
        .systemLibrary(name: "CLibuv", pkgConfig: "libuv"),
        .systemLibrary(name: "COpenSSL", pkgConfig: "openssl"),
        .executableTarget(
            name: "Neighbour",
            dependencies: [
                "CLibuv",
                "COpenSSL",
                .product(name: "Crypto", package: "swift-crypto"),
                .product(name: "GoferBroke", package: "goferbroke"),
                .product(name: "GoferBrokeKit", package: "goferbroke"),
                .product(name: "Logging", package: "swift-log"),
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOEmbedded", package: "swift-nio"),
                .product(name: "NIOSSL", package: "swift-nio-ssl"),
            ]
        ),
    ]
)
