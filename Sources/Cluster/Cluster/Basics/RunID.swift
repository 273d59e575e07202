// Tells the processes apart that have the same node id: a node and its restart, or a node and its clone.

/// A random number that a process keeps until it ends. It guards against accidents, not against attackers.
public struct RunID: RawRepresentable, Equatable, Sendable {
    public let rawValue: UInt16

    /// Nil for 0, which stands for none in a packet.
    public init?(rawValue: UInt16) {
        guard rawValue != 0 else { return nil }
        self.rawValue = rawValue
    }

    init(using random: SeededGenerator) {
        var random = random
        rawValue = .random(in: 1 ... .max, using: &random)
    }
}
