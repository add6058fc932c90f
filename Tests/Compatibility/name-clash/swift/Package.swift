// swift-tools-version: 6.2
// SPDX-License-Identifier: Apache-2.0

import PackageDescription

let package = Package(
    name: "name-clash",
    platforms: [.macOS(.v15)],
    dependencies: [
        // The name is explicit because the checkout's folder can have any name.
        .package(name: "goferbroke", path: "../../../.."),
        .package(url: "https://github.com/apple/swift-log", from: "1.8.0"),
    ],
    targets: [
        .target(name: "Application"),
        .executableTarget(
            name: "NameClash",
            dependencies: [
                "Application",
                .product(name: "GoferBroke", package: "goferbroke"),
                .product(name: "Logging", package: "swift-log"),
            ]
        ),
    ],
    swiftLanguageModes: [.v6]
)
