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
        guard count == 0, let loaded = Listpack(loading: bytes, memory: keyspace.memory) else { return false }
        guard let shape = loaded.sortedSetShape, !loaded.hasDuplicates(stride: 2, hasher: keyspace.environment.hasher)
        else {
            loaded.free(to: keyspace.memory)
            return false
        }
        let limits = keyspace.limits
        if shape.isOrdered, shape.count <= limits.sortedSetListpackCount,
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
}

extension Listpack {
    /// Whether the members are ordered by score, and members with equal scores by their bytes.
    var isOrderedByScore: Bool { sortedSetShape?.isOrdered ?? false }

    /// Measures a listpack of members and scores. Nil if a score is missing or invalid.
    fileprivate var sortedSetShape: SortedSetShape? {
        guard count.isMultiple(of: 2) else { return nil }
        var (shape, cursor) = (SortedSetShape(count: count / 2), ListpackCursor(self))
        var previous: (member: StringValue, score: Double)?
        for _ in 0..<shape.count {
            let member = cursor.value()
            guard let score = cursor.value().score else { return nil }
            shape.longestMember = max(shape.longestMember, member.byteCount)
            if let previous, previous.score > score || previous.score == score && !previous.member.precedes(member) {
                shape.isOrdered = false
            }
            previous = (member, score)
        }
        return shape
    }
}

extension StringValue {
    fileprivate func precedes(_ other: StringValue) -> Bool { withBytes { one in other.withBytes(one.precedes) } }

    /// The score that an element of a listpack stands for.
    var score: Double? {
        @inline(__always) get {
            switch self {
            case .integer(let number): Double(number)
            case .bytes(let text): parseDouble(text)
            }
        }
    }
}
