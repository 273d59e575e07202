// Gives access to small sorted sets for saving, and loads sorted sets from untrusted bytes. Rejects duplicate members
// and scores that are NaN.

public import ApusProtocol

extension SortedSetValue {
    /// The members and scores of a small set. The listpack is valid until the next change of the set.
    public var listpack: Listpack? { isSmall ? pack : nil }

    /// Adds a member from untrusted data. Returns false if it already exists or if its score is NaN.
    public func load(_ member: Bytes, score: Double) -> Bool {
        guard !score.isNaN, find(member) == nil else { return false }
        insert(member, score: score)
        return true
    }

    /// Replaces this set, which must be empty, by the one in `bytes`, an untrusted listpack. Returns false if the
    /// listpack is not a valid sorted set.
    public func load(listpack bytes: Bytes) -> Bool {
        guard Listpack.isValid(bytes), count == 0 else { return false }
        let loaded = Listpack(loading: bytes, memory: keyspace.memory)
        guard let shape = loaded.sortedSetShape(hasher: keyspace.environment.hasher) else {
            loaded.free(to: keyspace.memory)
            return false
        }
        let limits = keyspace.limits
        if shape.isOrdered, shape.hasDifferentMembers, shape.count <= limits.sortedSetListpackCount,
            shape.longestMember <= limits.sortedSetListpackByteCount
        {
            pack.free(to: keyspace.memory)
            pack = loaded
            return true
        }
        defer { loaded.free(to: keyspace.memory) }
        prepare(for: shape.count, ofBytes: shape.longestMember)
        var offset = loaded.first
        while let here = offset {
            guard loaded[here].withBytes({ load($0, score: loaded.score(after: here)) }) else { return false }
            offset = loaded.next(after: loaded.end(of: here))
        }
        return true
    }
}

/// Properties of an untrusted listpack.
private struct SortedSetShape {
    var count = 0
    var longestMember = 0
    var isOrdered = true
    /// Whether the hashes of all members differ. If false, there may be duplicates.
    var hasDifferentMembers = true
}

extension Listpack {
    /// Whether the members are ordered by score, and members with equal scores by their bytes.
    var isOrderedByScore: Bool {
        sortedSetShape(hasher: KeyHasher(seed: 0))?.isOrdered ?? false
    }

    /// Measures a listpack of members and scores. Returns nil if a score is missing or invalid.
    fileprivate func sortedSetShape(hasher: KeyHasher) -> SortedSetShape? {
        var shape = SortedSetShape()
        var hashes: [UInt64] = []
        hashes.reserveCapacity(storedCount / 2)
        var previous: Int?
        var offset = first
        while let here = offset {
            let scoreOffset = end(of: here)
            guard scoreOffset < endOffset, isScore(at: scoreOffset) else { return nil }
            self[here].withBytes { member in
                shape.longestMember = max(shape.longestMember, member.count)
                hashes.append(hasher.hash(of: member))
                if let previous, !isBefore(previous, score(after: here), member) { shape.isOrdered = false }
            }
            shape.count += 1
            previous = here
            offset = next(after: scoreOffset)
        }
        hashes.sort()
        shape.hasDifferentMembers = zip(hashes, hashes.dropFirst()).allSatisfy { $0 != $1 }
        return shape
    }

    private func isScore(at offset: Int) -> Bool {
        guard case .bytes(let text) = self[offset] else { return true }
        return parseDouble(text) != nil
    }

    private func isBefore(_ offset: Int, _ score: Double, _ member: Bytes) -> Bool {
        let previous = self.score(after: offset)
        return previous == score ? self[offset].withBytes { $0.precedes(member) } : previous < score
    }
}
