// Declares the directives of Redis 8.10, Redis 8.12 and Valkey 9.2 that have no effect. A value that a server must not
// ignore is refused.

private let int32 = 0...Int(Int32.max)

extension Directive {
    static let ofNewestServers: [Directive] = [
        .ignored("backupdirname", .fileName(of: "backupdirname", as: "dirname"), "backupdir", .immutable),
        .ignored("backup-sealed-ttl", .time(in: .seconds, 0...Int.max), 0),
        .ignored("bgsave-default-method", .word("fork", "forkless"), "fork"),
        .ignored("bitmap-default-roaring", .boolean, false),
        .ignored("cluster-replica-priority", .integer(0...Int(UInt32.max)), 0),
        .ignored("forkless-infrastructure-enabled", .boolean, false, .immutable),
        .ignored("forkless-policy", .word("require-fork", "prefer-forkless"), "require-fork"),
        .ignored("hash-max-template-entries", .integer(0...Int.max), 0),
        .ignored("hash-min-template-entries", .integer(0...Int.max), 0),
        .ignored("hash-rdb-load-max-template-entries", .integer(0...Int.max), 0),
        .ignored("hash-rdb-load-min-template-entries", .integer(0...Int.max), 0),
        .ignored("hash-rdb-load-template-disassembly-threshold", .integer(0...Int.max), 0),
        .ignored("json-auto-create-deep-paths", .boolean, false),
        .ignored("json-legacy-rdb-depth-limit", .boolean, false),
        .ignored("priority-preemptive-poll-interval-us", .time(in: .microseconds), 2000),
        .ignored("repl-compression", .compressionOfReplication, "no"),
        .ignored("repl-compression-io-thread", .boolean, false, .immutable),
        .ignored("repl-compression-max-latency", .time(in: .milliseconds), 100),
        .ignored("repl-throttling-enabled", .boolean, false),
        .ignored("stream-stats", .boolean, false),
        .onlyEmpty("preload-file", .immutable),
        .onlyEmpty("tls-expected-peer-name"),
    ]

    private static func onlyEmpty(_ name: String, _ traits: Traits = []) -> Directive {
        .ignored(
            name,
            .text { $0.isEmpty ? nil : "\(name) is not supported: \(reasonForNoEffect(name) ?? "")" },
            "",
            traits
        )
    }
}

extension Kind where Value == String {
    /// Valkey takes a codec, and Redis a level.
    fileprivate static var compressionOfReplication: Kind {
        text { text in
            ["no", "yes", "lz4", "zstd"].contains(text.lowercased()) || UInt8(text) != nil
                ? nil : "argument must be no, yes, lz4, zstd or a level"
        }
    }
}
