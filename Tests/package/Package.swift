// swift-tools-version: 6.2
// A program that uses Apus beside other packages. `./test package` builds a copy of it outside the checkout.

import PackageDescription

let version = Version(stringLiteral: Context.environment["APUS_VERSION"] ?? "0.0.0")

let package = Package(
    name: "consumer",
    dependencies: [
        .package(url: Context.environment["APUS_URL"] ?? "APUS_URL-is-not-set", exact: version),
        .package(url: "https://github.com/apple/swift-nio", from: "2.0.0"),
        .package(url: "https://github.com/apple/swift-configuration", from: "1.0.0"),
    ],
    targets: [
        // Many programs have a module of this name.
        .executableTarget(
            name: "Server",
            dependencies: [
                .product(name: "Apus", package: "apus"),
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
                .product(name: "Configuration", package: "swift-configuration"),
            ],
            path: "Sources/Consumer"
        )
    ]
)
