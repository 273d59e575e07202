// Speeds up repeated membership tests on one set, with a temporary index if the set is a listpack.

/// A set for many membership tests. The set must not change while the probe exists.
///
/// Without an index, each test searches the listpack linearly.
public struct SetProbe {
    private let set: SetValue
    private var index: ListpackIndex?

    /// No index is built for fewer members or tests than this.
    private static let leastCount = 16

    /// - Parameter count: the approximate number of tests.
    public init(_ set: SetValue, askedFor count: Int) {
        self.set = set
        guard case .listpack(let pack) = set.form, min(pack.count, count) >= Self.leastCount else { return }
        index = ListpackIndex(pack, hasher: set.keyspace.environment.hasher)
    }

    /// - Parameter member: an integer is treated like its text.
    public func contains(_ member: StringValue) -> Bool { index?.contains(member) ?? set.contains(member) }
}
