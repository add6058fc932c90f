// swift-tools-version: 6.2

import PackageDescription

let package = Package(
    name: "Shop",
    platforms: [.macOS(.v15)],
    dependencies: [
        .package(name: "goferbroke", path: "../goferbroke"),
        .package(url: "https://github.com/apple/swift-log", from: "1.11.0"),
    ],
    targets: [
        .executableTarget(
            name: "Shop",
            dependencies: [
                .product(name: "GoferBroke", package: "goferbroke"),
                .product(name: "Logging", package: "swift-log"),
            ]
        )
    ]
)
