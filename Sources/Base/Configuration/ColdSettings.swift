// The directives of cold values, which are packed or kept on a disk.

public struct ColdSettings: Equatable, Sendable {
    public var compresses = false
    public var idleSeconds = 60
    /// Empty without a tier.
    public var tierFolder = ""
    /// 0 for ten times `maxmemory`.
    public var tierByteLimit = 0
    public var freezesAtOnce = false
    public var diskDelayMilliseconds = 0
    public var failsReads = false

    public init() {}

    public var isOn: Bool { compresses || !tierFolder.isEmpty }
}

extension Directive {
    static let coldValues: [Directive] = [
        Directive("value-compression", \.cold.compresses, .boolean)
            .meaning("Whether values that are rarely used are compressed in memory."),
        Directive("cold-after", \.cold.idleSeconds, .time(in: .seconds, 0...10_000_000))
            .meaning(
                "The seconds without a use after which a value is compressed. Near `maxmemory`, it happens sooner."
            ),
        Directive("tier-dir", \.cold.tierFolder, .text(), .immutable)
            .meaning(
                "A folder on an SSD, absolute or within `dir`, which takes rarely used values when `maxmemory` is reached."
            ),
        Directive("tier-size", \.cold.tierByteLimit, .memory(0...1 << 50))
            .meaning("The most bytes that this node keeps in `tier-dir`. With 0, it is ten times `maxmemory`."),
        Directive("debug-cold-values", \.cold.freezesAtOnce, .boolean, [.hidden, .protected])
            .meaning("For tests: makes each value cold after each command."),
        Directive(
            "debug-tier-delay",
            \.cold.diskDelayMilliseconds,
            .time(in: .milliseconds, 0...60_000),
            [.hidden, .protected]
        )
        .meaning("For tests: the milliseconds by which each read and write in `tier-dir` is delayed."),
        Directive("debug-tier-read-errors", \.cold.failsReads, .boolean, [.hidden, .protected])
            .meaning("For tests: lets each read in `tier-dir` fail."),
    ]
}
