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
    // By default, the runtime looks each generic type up by its name, which delays the start. All targets need the flag,
    // because the linker keeps any one of their copies of a specialized function.
    .unsafeFlags(
        ["-Xfrontend", "-disable-concrete-type-metadata-mangled-name-accessors"],
        .when(configuration: .release)
    ),
    // File by file, a debug build reads the declarations of a target again and again. Only with a number of threads
    // does the compiler write the object files that the package manager expects.
    .unsafeFlags(
        ["-whole-module-optimization", "-num-threads", "2", "-no-emit-module-separately-wmo"],
        .when(configuration: .debug)
    ),
]

/// Compresses the relocations, merges equal functions and exports no symbols, which saves a megabyte of resident memory.
let compactLinking =
    ["-use-ld=lld"]
    + ["-zpack-relative-relocs", "-znostart-stop-gc", "--icf=safe", "--no-export-dynamic"].flatMap { ["-Xlinker", $0] }

/// Links Swift's libraries statically. FoundationEssentials, which reads and writes JSON, does not name those it needs.
let staticLinking = [
    "-static-stdlib", "-l_FoundationCollections", "-l_FoundationCShims", "-lswift_StringProcessing",
    "-lswift_RegexParser",
]

/// Optimizes a target in debug builds, too, but keeps all checks. The unit tests spend most of their time in these.
let fastInTests: [SwiftSetting] = [.unsafeFlags(["-O", "-assert-config", "Debug"], .when(configuration: .debug))]

/// Optimizes a target for size, because it runs seldom.
let small: [SwiftSetting] = [.unsafeFlags(["-Osize"], .when(configuration: .release))]

/// The folders of Sources, and the targets in each.
let groups = [
    "C": ["CCurl", "CHTTP", "CKernels", "CLua", "COpenSSL", "CPages", "CProcess", "CRE2", "CSystem", "CText", "CZstd"],
    "Base": ["Configuration", "Expressions", "Kernels", "Link", "Protocol", "System"],
    "Data": ["ColdValues", "Commands", "Keyspace", "Persistence", "Scripting"],
    "Cluster": ["Cluster", "Coordination"],
    "Features": ["Arrays", "Features", "JSON", "ScatterGather", "Search", "Sketches", "TimeSeries", "VectorSets"],
    "Node": ["Engine", "Library", "LogFormat", "Metrics", "NodeCommands", "Server", "Storage"],
    "Gateway": ["Gateway", "Transactions"],
    "Archive": ["Archive", "ArchiveRules", "Archiver", "Extraction", "Feed", "Standby"],
    "Tools": ["Admin", "ClusterTool", "Console", "apus", "apus-reference"],
    "Simulation": ["NodeSimulator", "Simulator", "apus-simulate"],
]

func path(of folder: String) -> String { "Sources/\(groups.first { $0.value.contains(folder) }!.key)/\(folder)" }

/// Returns the name of the module in a target's folder. Module names must be unique among all packages of a program,
/// so they have a prefix.
func module(_ folder: String) -> String {
    folder.hasPrefix("C") && folder.dropFirst().first?.isUppercase == true
        ? "CApus" + folder.dropFirst() : "Apus" + folder
}

func modules(_ folders: [String]) -> [Target.Dependency] { folders.map { .target(name: module($0)) } }

func cFloor(_ folder: String, on floors: String..., linking libraries: String...) -> Target {
    .target(
        name: module(folder),
        dependencies: modules(floors),
        path: path(of: folder),
        linkerSettings: libraries.map { .linkedLibrary($0) }
    )
}

func floor(_ folder: String, named name: String? = nil, on floors: [String], settings: [SwiftSetting] = []) -> Target {
    .target(
        name: name ?? module(folder),
        dependencies: modules(floors),
        path: path(of: folder),
        swiftSettings: rules + settings
    )
}

func tests(of floor: String, with others: String...) -> Target {
    .testTarget(name: floor + "Tests", dependencies: modules([floor] + others), swiftSettings: rules)
}

let argumentParser = Target.Dependency.product(name: "ArgumentParser", package: "swift-argument-parser")
let belowFeatures = ["Protocol", "Keyspace", "Persistence", "Commands"]
let belowQueries = belowFeatures + ["Cluster", "Engine", "ScatterGather"]
let features = ["Arrays", "JSON", "VectorSets"]
let belowEngine = ["Protocol", "Keyspace", "Cluster", "Persistence", "Configuration", "Commands"]
let belowServer =
    belowEngine + [
        "Coordination", "Engine", "Transactions", "System", "Link", "Storage", "Gateway", "Archive", "ArchiveRules",
        "Archiver", "ColdValues", "LogFormat",
    ]

let package = Package(
    name: "apus",
    products: [.library(name: "Apus", targets: ["Apus"]), .executable(name: "apus", targets: ["ApusProgram"])],
    dependencies: [
        .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.0")
    ],
    targets: [
        cFloor("CSystem", linking: "jemalloc", ":libxxhash.a", ":liblz4.a"),
        cFloor("CProcess", on: "CSystem"),
        // The static library of LuaJIT is faster than the shared one.
        cFloor("CLua", linking: ":libluajit-5.1.a"),
        .systemLibrary(name: module("COpenSSL"), path: path(of: "COpenSSL")),
        cFloor("CHTTP"),
        cFloor("CCurl"),
        .systemLibrary(name: module("CZstd"), path: path(of: "CZstd")),
        cFloor("CRE2", linking: ":libre2.a"),
        cFloor("CText", linking: ":libstemmer.a", ":libutf8proc.a"),
        cFloor("CKernels", linking: ":libxxhash.a"),
        .target(name: module("CPages"), path: path(of: "CPages"), exclude: ["web", "tsconfig.json"]),
        floor("Protocol", on: ["CSystem", "CKernels"], settings: fastInTests),
        floor("Kernels", on: ["Protocol", "CKernels"]),
        floor("Keyspace", on: ["Protocol", "CSystem"], settings: fastInTests),
        floor("Cluster", on: ["Protocol"], settings: fastInTests),
        floor("Coordination", on: ["Protocol", "Cluster"], settings: small + fastInTests),
        floor("Scripting", on: ["CLua", "Protocol"]),
        floor("Simulator", on: ["Protocol", "Cluster", "Coordination"], settings: fastInTests),
        floor("Persistence", on: ["CSystem", "CZstd", "Protocol", "Keyspace"]),
        floor("Configuration", on: ["Protocol", "Cluster"], settings: small),
        floor("Commands", on: ["CSystem", "Protocol", "Kernels", "Keyspace", "Persistence"]),
        floor("Expressions", on: ["Protocol", "CRE2"]),
        floor("Arrays", on: belowFeatures + ["Expressions"]),
        floor("JSON", on: belowFeatures + ["Expressions"]),
        floor("VectorSets", on: belowFeatures + ["CSystem", "Kernels"], settings: fastInTests),
        floor("Engine", on: belowEngine + ["CSystem", "COpenSSL", "Scripting"]),
        floor("Transactions", on: belowEngine + ["Engine", "Scripting"]),
        floor("ScatterGather", on: ["Protocol", "Cluster", "Commands", "Engine", "System"], settings: small),
        floor("Search", on: belowQueries + ["CText", "Configuration", "Kernels", "JSON", "VectorSets", "System"]),
        floor("Sketches", on: belowFeatures + ["CSystem", "Configuration", "Engine"]),
        floor("TimeSeries", on: belowQueries + ["Configuration"]),
        floor("Features", on: belowEngine + features + ["COpenSSL", "Engine", "Search", "Sketches", "TimeSeries"]),
        floor("System", on: ["CSystem", "COpenSSL", "Protocol", "Configuration"]),
        floor("ColdValues", on: ["CSystem", "CZstd", "Protocol", "Keyspace", "Configuration", "System"]),
        floor("Link", on: ["Protocol", "Cluster", "System"]),
        floor(
            "Archive",
            on: ["CCurl", "COpenSSL", "CZstd", "Protocol", "Cluster", "Configuration", "System"],
            settings: small
        ),
        floor(
            "LogFormat",
            on: ["Protocol", "Cluster", "Configuration", "Commands", "Engine", "Transactions", "Archive"]
        ),
        floor("Storage", on: belowEngine + ["Coordination", "Engine", "Transactions", "System", "Link", "LogFormat"]),
        floor("Gateway", on: belowEngine + ["Engine", "Transactions", "System", "Link"]),
        floor("ArchiveRules", on: ["Protocol", "Cluster", "Configuration", "Archive", "LogFormat"], settings: small),
        floor(
            "Archiver",
            on: belowEngine + ["Archive", "ArchiveRules", "Engine", "Storage", "System"],
            settings: small
        ),
        floor("Server", on: belowServer),
        floor("Metrics", on: belowServer + ["Server"]),
        floor("NodeCommands", on: belowServer + ["Features", "Server", "Metrics"], settings: small),
        floor(
            "NodeSimulator",
            on: belowEngine + features + [
                "Coordination", "Simulator", "Engine", "Transactions", "System", "Link", "Gateway", "ColdValues",
            ]
        ),
        floor("Library", named: "Apus", on: belowServer + ["Server", "NodeCommands"]),
        floor(
            "Admin",
            on: belowEngine + [
                "CZstd", "Archive", "Coordination", "Engine", "Features", "Transactions", "System", "Link", "LogFormat",
            ],
            settings: small
        ),
        floor(
            "Console",
            on: ["CHTTP", "CPages", "Protocol", "Cluster", "Configuration", "System", "Server", "Admin"],
            settings: small
        ),
        floor(
            "Feed",
            on: ["Protocol", "Cluster", "Commands", "Engine", "Transactions", "LogFormat", "Storage", "Archive"]
                + ["Keyspace", "Persistence", "Features"]
        ),
        floor("Extraction", on: belowServer + ["Server", "NodeCommands", "Admin", "Feed"]),
        floor("Standby", on: belowServer + ["Server", "Features", "Admin", "Feed", "Extraction"], settings: small),
        .target(
            name: module("ClusterTool"),
            dependencies: modules([
                "COpenSSL", "Protocol", "Cluster", "Configuration", "System", "Admin", "Archive", "Extraction",
                "Feed",
            ])
                + [argumentParser],
            path: path(of: "ClusterTool"),
            swiftSettings: rules + small
        ),
        .executableTarget(
            name: "ApusProgram",
            dependencies: modules(["CSystem", "CProcess", "Protocol", "Persistence", "Configuration", "Server"])
                + modules(["Features", "System", "Storage", "NodeCommands", "ClusterTool", "Console", "Standby"]),
            path: path(of: "apus"),
            swiftSettings: rules,
            // With Swift's libraries in the executable, an empty server needs less memory, and no toolchain.
            linkerSettings: [.unsafeFlags(staticLinking + compactLinking, .when(configuration: .release))]
        ),
        .executableTarget(
            name: "apus-simulate",
            dependencies: modules(["Simulator", "NodeSimulator", "Cluster", "Engine", "Protocol"]) + [argumentParser],
            path: path(of: "apus-simulate"),
            swiftSettings: rules
        ),
        .executableTarget(
            name: "apus-reference",
            dependencies: modules([
                "Configuration", "Commands", "Features", "Metrics", "NodeCommands", "Persistence", "ClusterTool",
            ])
                + [argumentParser],
            path: path(of: "apus-reference"),
            swiftSettings: rules
        ),
        tests(of: "Protocol", with: "Keyspace"),
        tests(of: "Kernels", with: "Protocol"),
        tests(of: "Keyspace", with: "Protocol"),
        tests(of: "Cluster", with: "Protocol", "Coordination", "Simulator", "Archive", "ArchiveRules"),
        tests(of: "Scripting", with: "Protocol"),
        tests(of: "Persistence", with: "Protocol", "Keyspace"),
        tests(of: "Configuration", with: "Protocol"),
        tests(of: "Commands", with: "Protocol", "Keyspace"),
        .testTarget(
            name: "FeatureTests",
            dependencies: modules(
                features + ["Cluster", "Commands", "ScatterGather", "Keyspace", "Persistence", "Protocol", "Search"]
                    + ["Configuration", "Engine", "NodeSimulator", "TimeSeries"]
            ),
            swiftSettings: rules
        ),
        tests(
            of: "Engine",
            with: "NodeSimulator",
            "Simulator",
            "Commands",
            "Configuration",
            "Keyspace",
            "Protocol",
            "Cluster",
            "Gateway",
            "ColdValues",
            "Transactions"
        ),
        .testTarget(
            name: "LibraryTests",
            dependencies: ["Apus"] + modules(["Cluster", "CSystem", "Protocol"]),
            swiftSettings: rules
        ),
        tests(
            of: "Gateway",
            with: "Cluster",
            "Commands",
            "Configuration",
            "Engine",
            "Keyspace",
            "NodeCommands",
            "NodeSimulator",
            "Protocol",
            "System",
            "Transactions"
        ),
        tests(of: "Archive", with: "ArchiveRules", "Configuration", "Cluster", "Protocol", "System"),
        .testTarget(
            name: "StandbyTests",
            dependencies: modules(
                belowEngine + [
                    "Engine", "Transactions", "Link", "Storage", "Archive", "NodeCommands", "Feed", "Standby",
                    "Extraction", "LogFormat",
                ]
            ),
            swiftSettings: rules
        ),
        tests(of: "LogFormat", with: "Archive", "Cluster", "Engine", "Link", "Protocol", "Transactions"),
        tests(of: "Admin", with: "Cluster", "Configuration", "Coordination", "Link", "Protocol", "Transactions"),
        tests(of: "Link", with: "Cluster", "Protocol", "System"),
        tests(of: "Server", with: "NodeCommands", "Metrics", "Storage", "System", "Engine"),
    ]
)
