// Groups the keys of a command into parts that each go to one shard. `KeyLayout` then writes the request of a part.

/// It keeps its arrays, so that MGET allocates nothing, and is inlinable, so that other targets specialize it.
@usableFromInline
package struct KeySplitter<Key> {
    /// The keys of the present part, in the order of the command.
    @usableFromInline package internal(set) var part: [Key] = []
    @usableFromInline var rest: [Key] = []

    @inlinable
    package init() {}

    @inlinable
    package mutating func begin(_ keys: some Sequence<Key>) {
        assert(rest.isEmpty, "each key of the last command has got a part")
        rest.append(contentsOf: keys)
    }

    /// Makes the first key that is left the next `part`, with the keys that belong to it. Returns false if none is
    /// left.
    ///
    /// - Parameter onlyNeighbors: whether no key may overtake another, because their order is their priority.
    @inlinable
    package mutating func nextPart(onlyNeighbors: Bool = false, areTogether: (Key, Key) -> Bool) -> Bool {
        part.removeAll(keepingCapacity: true)
        guard let first = rest.first else {
            if rest.capacity > 4096 { self = Self() }
            return false
        }
        part.append(first)
        var leftCount = 0
        for index in 1..<rest.count {
            if !onlyNeighbors || leftCount == 0, areTogether(first, rest[index]) {
                part.append(rest[index])
            } else {
                rest[leftCount] = rest[index]
                leftCount += 1
            }
        }
        rest.removeLast(rest.count - leftCount)
        return true
    }
}
