// swift-tools-version: 6.2
// SPDX-License-Identifier: Apache-2.0
// Builds the recipe of UsingAClient.md, which the stage `hummingbird` writes to Sources/main.swift.

import PackageDescription

let package = Package(
    name: "recipe",
    platforms: [.macOS(.v15)],
    dependencies: [
        .package(name: "goferbroke", path: "../.."),
        .package(url: "https://github.com/hummingbird-project/hummingbird", from: "2.28.0"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.10.0"),
    ],
    targets: [
        .executableTarget(
            name: "Recipe",
            dependencies: [
                .product(name: "GoferBroke", package: "goferbroke"),
                .product(name: "Hummingbird", package: "hummingbird"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
            ]
        )
    ]
)
