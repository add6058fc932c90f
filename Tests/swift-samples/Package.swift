// swift-tools-version: 6.2
// SPDX-License-Identifier: Apache-2.0
// Compiles the Swift samples of the manual, which generate.py writes to Sources/Generated.swift.

import PackageDescription

let package = Package(
    name: "samples",
    platforms: [.macOS(.v15)],
    dependencies: [
        .package(name: "goferbroke", path: "../.."),
        .package(url: "https://github.com/apple/swift-configuration", from: "1.4.0", traits: []),
        .package(url: "https://github.com/apple/swift-log", from: "1.11.0"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.10.0"),
    ],
    targets: [
        .target(
            name: "Samples",
            dependencies: [
                .product(name: "Configuration", package: "swift-configuration"),
                .product(name: "GoferBroke", package: "goferbroke"),
                .product(name: "GoferBrokeHTTP", package: "goferbroke"),
                .product(name: "GoferBrokeKit", package: "goferbroke"),
                .product(name: "GoferBrokeSimulation", package: "goferbroke"),
                .product(name: "Logging", package: "swift-log"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
            ],
            path: "Sources",
            // Many samples end with a value that they do not use.
            swiftSettings: [.unsafeFlags(["-suppress-warnings"])]
        )
    ]
)
