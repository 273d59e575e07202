// Iterates over a table that may change between the steps: the cursor of SCAN, plain iteration, and random choice.

internal import ApusProtocol

extension Table {
    /// Calls `body` with the first buckets of the chains that `cursor` stands for. Returns the next cursor, which is 0
    /// at the end.
    ///
    /// The cursor is incremented at its highest bit first. When the table grows, a bucket is split into several, and
    /// when it shrinks, several are merged into one. With this order, such buckets directly follow each other. So no
    /// key that exists the whole time is missed, however often the table is resized between two calls. Some keys may be
    /// visited more than once. While there are two arrays, a step covers one bucket of the smaller array and all
    /// corresponding buckets of the larger one.
    ///
    /// - Source: Pieter Noordhuis's cursor for Redis's SCAN, as its documentation describes it.
    func scan(from cursor: UInt64, _ body: (Bucket) -> Void) -> UInt64 {
        guard !buckets.isEmpty else { return 0 }
        guard isResizing else {
            body(buckets[cursor])
            return Table.successor(of: cursor, mask: UInt64(buckets.mask))
        }
        let isGrowing = old.count < buckets.count
        let smallMask = UInt64(isGrowing ? old.mask : buckets.mask)
        let largeMask = UInt64(isGrowing ? buckets.mask : old.mask)
        visit(cursor, inOld: isGrowing, body)
        var next = cursor & largeMask
        repeat {
            visit(next, inOld: !isGrowing, body)
            next = Table.successor(of: next, mask: largeMask)
        } while next & (smallMask ^ largeMask) != 0
        return next
    }

    /// Prefetches what `scan` reads after `cursor`: the entries of the next bucket, and the bucket after it. Does
    /// nothing while the table is resized.
    func prefetch(after cursor: UInt64) {
        guard !buckets.isEmpty, !isResizing else { return }
        let next = Table.successor(of: cursor, mask: UInt64(buckets.mask))
        buckets[next].prefetchWholeEntries()
        buckets[Table.successor(of: next, mask: UInt64(buckets.mask))].prefetch()
    }

    private func visit(_ index: UInt64, inOld: Bool, _ body: (Bucket) -> Void) {
        guard inOld else { return body(buckets[index]) }
        // The buckets before `movedCount` were moved to the other array, and their memory may be released already.
        if Int(truncatingIfNeeded: index) & old.mask >= movedCount { body(old[index]) }
    }

    /// Adds one to the bits of `cursor` within `mask`, in reverse order: the highest bit counts as the lowest.
    static func successor(of cursor: UInt64, mask: UInt64) -> UInt64 {
        var next = cursor & mask
        var bit = (mask &+ 1) >> 1
        while bit != 0 {
            next ^= bit
            if next & bit != 0 { return next }
            bit >>= 1
        }
        return 0
    }

    /// Whether a scan that has reached `cursor` has passed the keys with `hash`, whatever size the table had meanwhile.
    /// The cursor, reversed, is a number that only grows.
    static func hasScanPassed(_ hash: UInt64, at cursor: UInt64) -> Bool { hash.bitReversed < cursor.bitReversed }

    /// The number of chains.
    var chainCount: Int { buckets.count + (old.count - movedCount) }

    /// The first bucket of the chain with number `index`, 0 ..< `chainCount`.
    func chain(_ index: Int) -> Bucket {
        precondition(index >= 0 && index < chainCount, "the index of the chain is out of bounds")
        return index < buckets.count ? buckets[index] : old[index - buckets.count + movedCount]
    }

    /// Visits every entry once. `body` must not change the table.
    func forEachEntry(_ body: (Entry) -> Void) {
        for index in 0..<chainCount {
            chain(index).forEachPosition { place in
                body(place.entry)
                return true
            }
        }
    }

    /// Returns a random entry, each with about the same probability. The table must not be empty.
    ///
    /// Uses rejection sampling: draws a random chain and a random position until the position has an entry. Taking any
    /// entry of a random chain would favour entries in short chains. A slight bias remains for the rare chains with
    /// more than `drawn` entries.
    func randomEntry(using random: inout SplitMix) -> Entry {
        precondition(!isEmpty, "an empty table has no entries")
        let drawn = 3 * Bucket.width
        for _ in 0..<500 {
            let chain = chain(Int.random(in: 0..<chainCount, using: &random))
            let entryCount = chain.entryCountInChain
            guard Int.random(in: 0..<max(drawn, entryCount), using: &random) < entryCount else { continue }
            return chain.entryInChain(Int.random(in: 0..<entryCount, using: &random))
        }
        // All attempts have failed, so the table is probably very sparse. Falls back to the next chain with entries.
        var index = Int.random(in: 0..<chainCount, using: &random)
        while chain(index).entryCountInChain == 0 { index = (index + 1) % chainCount }
        return chain(index).entryInChain(Int.random(in: 0..<chain(index).entryCountInChain, using: &random))
    }
}

extension Bucket {
    /// Calls `body` with the place of every entry in the chain that begins here, until `body` returns false.
    func forEachPosition(_ body: (Table.EntryPosition) -> Bool) {
        var bucket = self
        while true {
            var occupied = bucket.occupied
            while let position = occupied.next() {
                guard body(Table.EntryPosition(head: self, bucket: bucket, position: position)) else { return }
            }
            guard let child = bucket.child else { return }
            bucket = child
        }
    }

    var entryCountInChain: Int {
        var (count, bucket) = (occupied.count, self)
        while let child = bucket.child {
            bucket = child
            count += bucket.occupied.count
        }
        return count
    }

    /// The entry with number `index`, 0 ..< `entryCountInChain`.
    func entryInChain(_ index: Int) -> Entry {
        var left = index
        var found: Entry?
        forEachPosition { place in
            if left == 0 { found = place.entry }
            left -= 1
            return found == nil
        }
        guard let found else { preconditionFailure("a chain has fewer entries than were counted") }
        return found
    }
}

extension UInt64 {
    fileprivate var bitReversed: UInt64 {
        var value = byteSwapped
        value = (value & 0x0F0F_0F0F_0F0F_0F0F) << 4 | (value >> 4) & 0x0F0F_0F0F_0F0F_0F0F
        value = (value & 0x3333_3333_3333_3333) << 2 | (value >> 2) & 0x3333_3333_3333_3333
        return (value & 0x5555_5555_5555_5555) << 1 | (value >> 1) & 0x5555_5555_5555_5555
    }
}
