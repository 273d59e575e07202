// Iterates over a table of elements: all at once, with a cursor while the table changes, or at random. Also checks the
// invariants.

internal import ApusProtocol

extension ElementTable {
    /// Visits all elements until `body` returns false. `body` must not change the table.
    @inline(__always)
    func forEach(while body: (Element) -> Bool) {
        let holdsValue = holdsValues
        for index in 0..<bucketCount {
            guard let bucket = unsafe Bucket(slot(at: index)) else { continue }
            guard bucket.forEach(holdsValue: holdsValue, while: { _, stored in body(stored.element) }) else { return }
        }
    }

    /// Visits the elements of the bucket that `cursor` stands for. Returns the next cursor, which is 0 at the end.
    ///
    /// The cursor is incremented at its highest bit first, like that of `Table.scan`. So a bucket and the one that was
    /// or will be split off it directly follow each other. No element that exists the whole time is missed, however
    /// often the table grows and shrinks between two calls. Some elements may be visited more than once.
    func scan(from cursor: UInt64, _ body: (Element) -> Void) -> UInt64 {
        // A bucket that was already split uses one more bit of the hash than the others.
        let largeMask = UInt64(Int.max >> ((bucketCount - 1).leadingZeroBitCount - 1))
        let smallMask = largeMask >> 1
        let isSplit = cursor & smallMask + smallMask + 1 < UInt64(bucketCount)
        let mask = isSplit ? largeMask : smallMask
        if let bucket = unsafe Bucket(slot(at: Int(cursor & mask))) {
            _ = bucket.forEach(holdsValue: holdsValues) { _, stored in
                body(stored.element)
                return true
            }
        }
        return Table.successor(of: cursor, mask: mask)
    }

    /// Continues a scan until it ends, about `count` elements were visited, or ten times as many buckets were examined.
    func scan(from cursor: UInt64, count: Int, _ body: (Element) -> Void) -> UInt64 {
        var (cursor, left) = (cursor, count)
        var bucketsLeft = count.multipliedReportingOverflow(by: 10).overflow ? Int.max : count * 10
        repeat {
            cursor = scan(from: cursor) { element in
                left -= 1
                body(element)
            }
            bucketsLeft -= 1
        } while cursor != 0 && left > 0 && bucketsLeft > 0
        return cursor
    }

    /// The place of a random element, each with nearly the same probability. The table must not be empty.
    ///
    /// Uses rejection sampling: draws a random bucket and a random position until the position has an element. Taking
    /// any element of a random bucket would favour elements in small buckets. A slight bias remains for the rare
    /// buckets with more than `drawn` elements.
    func randomPlace(using random: inout SplitMix) -> ElementPosition {
        precondition(count > 0, "an empty table has no elements")
        let drawn = 3 * count / bucketCount + 4
        for _ in 0..<500 {
            let index = Int.random(in: 0..<bucketCount, using: &random)
            let slot = unsafe slot(at: index)
            guard let bucket = unsafe Bucket(slot) else { continue }
            let count = bucket.count(holdsValue: holdsValues)
            let rank = Int.random(in: 0..<max(drawn, count), using: &random)
            if rank < count {
                let offset = bucket.offset(of: rank, holdsValue: holdsValues)
                return unsafe ElementPosition(slot: slot, offset: offset, lowBits: index)
            }
        }
        // All attempts have failed, so most buckets are probably empty. Falls back to the next bucket with elements.
        var index = Int.random(in: 0..<bucketCount, using: &random)
        while unsafe slot(at: index).pointee == 0 { index = (index + 1) % bucketCount }
        return unsafe ElementPosition(slot: slot(at: index), offset: Self.bucketHeadByteCount, lowBits: index)
    }

    // MARK: Invariants

    /// Stops the process if an invariant is violated.
    ///
    /// - Complexity: O(*n*) in elements.
    func checkInvariants(in environment: TableEnvironment) {
        var (elements, volatile, outside, bytes, blocks) = (0, 0, 0, 0, 0)
        for index in 0..<bucketCount {
            guard let bucket = unsafe Bucket(slot(at: index)) else { continue }
            bytes += bucket.byteCount
            blocks += SizeClass.byteCount(bucket.byteCount)
            var end = Self.bucketHeadByteCount
            _ = bucket.forEach(holdsValue: holdsValues) { offset, stored in
                let element = stored.element
                let hash = environment.hasher.hash(of: element.field)
                precondition(unsafe slot(of: hash) == slot(at: index), "an element is in the wrong bucket")
                precondition(stored.tag == Self.tag(of: hash), "an element has the wrong tag")
                precondition(element.expiry ?? .max >= earliestExpiry, "the earliest expiry is wrong")
                precondition(element.expiry ?? .max >= earliestExpiry(besideSweep: index), "a lane's expiry is wrong")
                precondition(stored.isOutside || !element.isLong, "a long element is stored inside its bucket")
                elements += 1
                if stored.hasExpiry { volatile += 1 }
                if stored.isOutside {
                    outside += 1
                    blocks += SizeClass.byteCount(stored.blockByteCount)
                }
                end = offset + stored.byteCount
                return true
            }
            precondition(end == bucket.byteCount && end > Self.bucketHeadByteCount, "the size of a bucket is wrong")
        }
        precondition(elements == count, "the number of elements of a table is wrong")
        precondition(volatile == volatileCount, "the number of elements with expiry of a table is wrong")
        precondition(unsafe outside == head.pointee.outsideCount, "the number of elements outside of buckets is wrong")
        precondition(unsafe bytes == head.pointee.bucketByteCount, "the number of bytes of the buckets is wrong")
        precondition(
            blocks + directoryUsedBytes + laneUsedBytes == usedBytes,
            "the memory of a table is counted wrongly"
        )
    }
}

extension ElementTable.Bucket {
    /// The offset of the element with the number `rank`.
    fileprivate func offset(of rank: Int, holdsValue: Bool) -> Int {
        var (offset, left) = (ElementTable.bucketHeadByteCount, rank)
        while left > 0 {
            offset += element(at: offset, holdsValue: holdsValue).byteCount
            left -= 1
        }
        return offset
    }
}
