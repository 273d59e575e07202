// Speeds up repeated membership tests on one set, with a temporary index if the set is a listpack.

internal import ApusProtocol

/// A set for many membership tests. The set must not change while the probe exists.
///
/// Without an index, each test searches the listpack linearly.
public struct SetProbe {
    private let set: SetValue
    /// A hash table with open addressing. It contains the offsets of the members in the listpack, and 0 in free places.
    /// It is empty if the tests use the set itself.
    private var offsets: [UInt32] = []

    /// No index is built for fewer members or tests than this.
    private static let leastCount = 16

    /// - Parameter count: the approximate number of tests.
    public init(_ set: SetValue, askedFor count: Int) {
        self.set = set
        guard case .listpack(let pack) = set.form, min(pack.count, count) >= Self.leastCount else { return }
        var capacity = 2 * Self.leastCount
        while capacity < 2 * pack.count { capacity *= 2 }
        offsets = Array(repeating: 0, count: capacity)
        var offset = pack.first
        while let here = offset {
            let place = pack[here].withBytes { firstPlace(for: $0) { _ in false } }
            offsets[place] = UInt32(here)
            offset = pack.next(after: here)
        }
    }

    /// - Parameter member: an integer is treated like its text.
    public func contains(_ member: StringValue) -> Bool {
        guard !offsets.isEmpty, case .listpack(let pack) = set.form else { return set.contains(member) }
        return member.withBytes { bytes in
            let place = firstPlace(for: bytes) { pack[$0].withBytes { $0.isEqual(to: bytes) } }
            return offsets[place] != 0
        }
    }

    /// The place of the offset for which `isMatch` is true, or the free place at which the search for it ends.
    @inline(__always)
    private func firstPlace(for member: Bytes, _ isMatch: (Int) -> Bool) -> Int {
        var place = Int(truncatingIfNeeded: set.hash(member)) & (offsets.count - 1)
        while offsets[place] != 0, !isMatch(Int(offsets[place])) { place = (place + 1) & (offsets.count - 1) }
        return place
    }
}
