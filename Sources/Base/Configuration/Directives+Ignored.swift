// Declares hidden directives that mainly the test suites of Redis and Valkey set. Only `key-load-delay` and
// `rdb-key-save-delay` have an effect.

private let int32 = 0...Int(Int32.max)

extension Directive {
    static let internals: [Directive] = [
        .ignored("enable-debug-assert", .boolean, false, [.immutable, .hidden]),
        .ignored("debug-context", .text(), "", .hidden),
        .ignored("use-exit-on-panic", .boolean, false, .hidden),
        Directive(
            "key-load-delay",
            \.loadDelayMicroseconds,
            .time(in: .microseconds, -1 - int32.upperBound...int32.upperBound),
            .hidden
        )
        .meaning("The microseconds of pause after each loaded key, for tests."),
        Directive(
            "rdb-key-save-delay",
            \.saveDelayMicroseconds,
            .time(in: .microseconds, -1 - int32.upperBound...int32.upperBound),
            .hidden
        )
        .meaning("The microseconds of pause after each saved key, for tests."),
        .ignored("loading-process-events-interval-bytes", .integer(1024...int32.upperBound), 2 << 20, .hidden),
        .ignored("lua-enable-deprecated-api", .boolean, false, [.immutable, .hidden]),
        .ignored("lua-enable-insecure-api", .boolean, false, .hidden),
        .ignored("events-per-io-thread", .integer(0...int32.upperBound), 2, .hidden),
        .ignored("io-threads-always-active", .boolean, false, .hidden),
        .ignored("min-io-threads-avoid-copy-reply", .integer(0...int32.upperBound), 7, .hidden),
        .ignored("min-string-size-avoid-copy-reply", .integer(0...int32.upperBound), 16384, .hidden),
        .ignored("min-string-size-avoid-copy-reply-threaded", .integer(0...int32.upperBound), 65536, .hidden),
        .ignored("client-default-resp", .integer(2...3), 2, .hidden),
    ]
}
