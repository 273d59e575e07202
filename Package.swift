// swift-tools-version: 6.2
// The targets of Apus. Each is a floor that imports only the floors below it, as ARCHITECTURE.md shows.

import PackageDescription

let rules: [SwiftSetting] = [
    .swiftLanguageMode(.v6), .strictMemorySafety(), .treatAllWarnings(as: .error),
    .enableUpcomingFeature("MemberImportVisibility"), .enableUpcomingFeature("InternalImportsByDefault"),
    .enableUpcomingFeature("ExistentialAny"),
    // A single call such as `String.replacing` would link Swift's regular expressions, and cost a megabyte of memory.
    .unsafeFlags(["-Xfrontend", "-disable-implicit-string-processing-module-import"], .when(configuration: .release)),
    // Release builds do not check exclusive access to variables, because the checks cost instructions in each command.
    // Debug builds check it, and all unit tests run in them. The second flag lets the compiler inline functions of other
    // targets.
    .unsafeFlags(["-enforce-exclusivity=unchecked", "-cross-module-optimization"], .when(configuration: .release)),
]

/// Compresses the relocations, merges equal functions and exports no symbols, which saves a megabyte of resident memory.
let compactLinking =
    ["-use-ld=lld"]
    + ["-zpack-relative-relocs", "-znostart-stop-gc", "--icf=safe", "--no-export-dynamic"].flatMap { ["-Xlinker", $0] }

/// Optimizes a target in debug builds, too, but keeps all checks. Many unit tests simulate whole clusters.
let fastInTests: [SwiftSetting] = [.unsafeFlags(["-O", "-assert-config", "Debug"], .when(configuration: .debug))]

func floor(_ name: String, on floors: Target.Dependency..., settings: [SwiftSetting] = []) -> Target {
    .target(name: name, dependencies: floors, swiftSettings: rules + settings)
}

func tests(of floor: String, with others: Target.Dependency...) -> Target {
    .testTarget(name: floor + "Tests", dependencies: [.init(stringLiteral: floor)] + others, swiftSettings: rules)
}

let package = Package(
    name: "apus",
    products: [.library(name: "Apus", targets: ["Apus"]), .executable(name: "apus", targets: ["ApusProgram"])],
    dependencies: [
        .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.0")
    ],
    targets: [
        .target(name: "CSystem", linkerSettings: [.linkedLibrary("jemalloc")]),
        // The static library of LuaJIT is faster than the shared one.
        .target(name: "CLua", linkerSettings: [.linkedLibrary(":libluajit-5.1.a")]),
        .systemLibrary(name: "COpenSSL"),
        floor("Protocol", on: "CSystem"),
        floor("Keyspace", on: "Protocol", "CSystem"),
        floor("Cluster", on: "Protocol", settings: fastInTests),
        floor("Scripting", on: "CLua", "Protocol"),
        floor("Simulator", on: "Protocol", "Cluster", settings: fastInTests),
        floor("Persistence", on: "Protocol", "Keyspace"),
        .target(
            name: "Configuration",
            dependencies: ["Protocol", "Cluster"],
            swiftSettings: rules + [.unsafeFlags(["-Osize"], .when(configuration: .release))]
        ),
        floor("Commands", on: "Protocol", "Keyspace", "Persistence"),
        floor(
            "Engine",
            on: "CSystem",
            "Protocol",
            "Keyspace",
            "Cluster",
            "Persistence",
            "Configuration",
            "Commands",
            "Scripting"
        ),
        floor(
            "Server",
            on: "CSystem",
            "COpenSSL",
            "Protocol",
            "Keyspace",
            "Cluster",
            "Persistence",
            "Configuration",
            "Commands",
            "Engine"
        ),
        floor(
            "NodeSimulator",
            on: "Protocol",
            "Simulator",
            "Keyspace",
            "Cluster",
            "Persistence",
            "Configuration",
            "Commands",
            "Engine"
        ),
        .target(name: "CProcess", dependencies: ["CSystem"]),
        .target(
            name: "Apus",
            dependencies: ["Protocol", "Configuration", "Engine", "Server"],
            path: "Sources/Library",
            swiftSettings: rules
        ),
        .executableTarget(
            name: "ApusProgram",
            dependencies: ["CSystem", "CProcess", "Protocol", "Persistence", "Configuration", "Server"],
            path: "Sources/apus",
            swiftSettings: rules,
            // With Swift's libraries in the executable, an empty server needs less memory, and no toolchain.
            linkerSettings: [.unsafeFlags(["-static-stdlib"] + compactLinking, .when(configuration: .release))]
        ),
        .executableTarget(
            name: "apus-simulate",
            dependencies: [
                "Simulator", "NodeSimulator", "Cluster", "Engine", "Protocol",
                .product(name: "ArgumentParser", package: "swift-argument-parser"),
            ],
            swiftSettings: rules
        ),
        tests(of: "Protocol"),
        tests(of: "Keyspace", with: "Protocol"),
        tests(of: "Cluster", with: "Protocol", "Simulator"),
        tests(of: "Scripting", with: "Protocol"),
        tests(of: "Persistence", with: "Protocol", "Keyspace"),
        tests(of: "Configuration", with: "Protocol"),
        tests(of: "Commands", with: "Protocol", "Keyspace"),
        tests(of: "Engine", with: "NodeSimulator", "Simulator", "Commands", "Configuration", "Keyspace", "Protocol"),
        .testTarget(name: "LibraryTests", dependencies: ["Apus", "Cluster", "CSystem"], swiftSettings: rules),
        tests(of: "Server", with: "Cluster", "Configuration", "Engine", "Keyspace", "Protocol"),
    ]
)
