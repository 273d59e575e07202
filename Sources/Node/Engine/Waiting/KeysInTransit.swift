// Keys that commands must not touch for a while: MIGRATE is moving them to another server, a long command has borrowed
// their values, or a paused transaction still needs them.

/// The keys of one partition that are in transit, by their hashes. If two keys share a hash, a command waits
/// needlessly, but no key is forgotten. Guarded by the partition's lock.
struct KeysInTransit {
    private var counts: [UInt64: Int] = [:]

    var isEmpty: Bool { counts.isEmpty }

    func contains(_ hash: UInt64) -> Bool { counts[hash] != nil }

    mutating func insert(_ hash: UInt64) { counts[hash, default: 0] += 1 }

    mutating func remove(_ hash: UInt64) {
        guard let count = counts[hash] else { preconditionFailure("the key is not in transit") }
        counts[hash] = count > 1 ? count - 1 : nil
    }
}
