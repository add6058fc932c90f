// swift-tools-version: 6.2
// SPDX-License-Identifier: Apache-2.0

import PackageDescription

// The examples of docs/USES.md. Their targets have a suffix, because a module named Shards would hide the type of that name.
let uses = ["Shards", "Counter", "Balancer", "Cache", "Files"]

let useTargets: [Target] = uses.map { name in
    .executableTarget(
        name: "\(name)Example",
        dependencies: [
            .product(name: "GoferBroke", package: "goferbroke"),
            .product(name: "GoferBrokeKit", package: "goferbroke"),
            .product(name: "Logging", package: "swift-log"),
        ],
        path: "Sources/\(name)"
    )
}

let package = Package(
    name: "ten-lines",
    platforms: [.macOS(.v15)],
    products: uses.map { .executable(name: $0, targets: ["\($0)Example"]) },
    dependencies: [
        // The name is given because the folder of the clone may have any.
        .package(name: "goferbroke", path: "../.."),
        .package(url: "https://github.com/apple/swift-log", from: "1.11.0"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.10.0"),
    ],
    targets: [
        .executableTarget(
            name: "TenLines",
            dependencies: [
                .product(name: "GoferBroke", package: "goferbroke"),
                .product(name: "Logging", package: "swift-log"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
            ]
        )
    ] + useTargets,
    swiftLanguageModes: [.v6]
)
