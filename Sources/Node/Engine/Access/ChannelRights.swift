// The channels to which a selector may publish and subscribe.

internal import ApusCommands
internal import ApusProtocol

struct ChannelRights {
    let allowAll: Bool
    private var globs: [[UInt8]] = []

    init(allowingAll: Bool) { allowAll = allowingAll }

    var rules: [Rule] { allowAll ? [Rule(word: "&*")] : globs.map { Rule(word: "&") + $0 } }

    mutating func add(_ glob: [UInt8]) throws(RuleError) {
        guard !allowAll else { throw .patternAfterAllChannels }
        guard glob.isOneWord else { throw .syntax }
        if !globs.contains(glob) { globs.append(glob) }
    }

    /// Whether a channel or pattern is allowed. Without `allowAll`, a pattern is only allowed if a rule has exactly the
    /// same pattern.
    func allow(_ name: Bytes, isPattern: Bool) -> Bool {
        allowAll
            || globs.contains { glob in glob.withBytes { isPattern ? $0.order(name) == 0 : globMatches($0, name) } }
    }

    /// Returns the position of the first channel that the call must not use. Unsubscribing needs no channel rights.
    func firstForbidden(_ command: Command, _ arguments: Arguments) -> Int? {
        let traits = command.traits
        guard !allowAll, !traits.isDisjoint(with: [.publishes, .subscribes]) else { return nil }
        let positions = 1..<(traits.contains(.publishes) ? 2 : arguments.count)
        return positions.first { !allow(arguments[$0], isPattern: traits.contains(.takesPatterns)) }
    }
}
