// Declares the directives of Redis 8.8 that have no effect, and recognizes the settings of its modules.

private let int32 = Int(Int32.max)

extension Directive {
    static let ofRedis8: [Directive] = [
        .ignored("aof-load-corrupt-tail-max-size", .integer(0...Int.max), 0),
        .ignored("array-slice-size", .integer(256...65536), 4096),
        .ignored("array-sparse-kmax", .integer(0...256), 10),
        .ignored("array-sparse-kmin", .integer(0...256), 5),
        .ignored("cluster-compatibility-sample-ratio", .integer(0...100), 0),
        .ignored("key-memory-histograms", .boolean, false),
        .ignored("lazyexpire-nested-arbitrary-keys", .boolean, true, .hidden),
        .ignored("lookahead", .integer(1...int32), 16),
        .ignored("repl-rdb-channel", .boolean, true, .hidden),
        .ignored("replica-full-sync-buffer-limit", .memory(), 0),
        .ignored("vset-force-single-threaded-execution", .boolean, false),
    ]

    /// Returns the module of Redis 8 that has a setting with this lowercase name; nil if there is none, or if Apus
    /// has the directive.
    static func module(ofSetting name: String) -> String? {
        guard named(name) == nil else { return nil }
        return switch name.prefix(while: { $0 != "-" && $0 != "." }) {
        case name[...]: nil
        case "search": "RediSearch"
        case "bf", "cf": "RedisBloom"
        // A misspelled directive of TLS must still prevent the start.
        case "ts" where named("tls" + String(name.dropFirst(2))) == nil: "RedisTimeSeries"
        default: nil
        }
    }
}
