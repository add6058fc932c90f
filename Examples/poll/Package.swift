// swift-tools-version: 6.2
// SPDX-License-Identifier: Apache-2.0

import PackageDescription

let package = Package(
    name: "poll",
    platforms: [.macOS(.v15)],
    dependencies: [
        .package(name: "goferbroke", path: "../.."),
        .package(url: "https://github.com/apple/swift-log", from: "1.11.0"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.10.0"),
    ],
    targets: [
        .executableTarget(
            name: "Poll",
            dependencies: [
                .product(name: "GoferBroke", package: "goferbroke"),
                .product(name: "Logging", package: "swift-log"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
            ],
            path: "Sources"
        ),
        .testTarget(
            name: "PollTests",
            dependencies: ["Poll", .product(name: "GoferBrokeSimulation", package: "goferbroke")],
            path: "Tests"
        ),
    ]
)
