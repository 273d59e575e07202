// Copies a table of elements bucket by bucket.
//
// The copy covers the buckets that existed at its beginning. Their numbers stay the same while the table grows and
// shrinks, because only the last bucket is ever added or removed. Before elements enter or leave a bucket, it is
// copied.

internal import ApusProtocol

final class TableCopy: GradualCopy, @unchecked Sendable {
    private let table: ElementTable
    private let hasher: KeyHasher
    private let bucketCount: Int
    /// All buckets before this one are copied.
    private var next = 0
    /// One bit for each bucket that was copied before its turn.
    private var copied: [UInt64]

    init(
        of table: ElementTable,
        _ value: CopiedValue,
        _ payload: Payload,
        _ output: any SnapshotOutput,
        in keyspace: Keyspace
    ) {
        self.table = table
        hasher = keyspace.environment.hasher
        bucketCount = table.bucketCount
        copied = Array(repeating: 0, count: bucketCount / 64 + 1)
        super.init(value, payload, output, in: keyspace)
    }

    override func copyParts(budget: inout Int) -> Bool {
        while next < bucketCount {
            guard budget > 0 else { return false }
            // Prefetches four buckets ahead, so that cache misses overlap with copying. The table may have shrunk or
            // been freed since the copy began.
            if hasStructure, next + 4 < table.bucketCount { unsafe table.prefetchBucket(at: table.slot(at: next + 4)) }
            if copied[next / 64] & 1 << UInt64(next % 64) == 0 { copyBucket(next, &budget) }
            next += 1
            budget -= 1
        }
        return true
    }

    /// Copies a bucket that is about to change, unless it is copied already or is newer than the copy.
    fileprivate func preserve(_ index: Int) {
        guard index >= next, index < bucketCount else { return }
        let bit: UInt64 = 1 << UInt64(index % 64)
        guard copied[index / 64] & bit == 0 else { return }
        copied[index / 64] |= bit
        var budget = 0
        copyBucket(index, &budget)
    }

    fileprivate func preserve(_ place: ElementTable.ElementPosition) {
        preserve(table.index(of: hasher.hash(of: table[place].field)))
    }

    private func copyBucket(_ index: Int, _ budget: inout Int) {
        guard let bucket = unsafe ElementTable.Bucket(table.slot(at: index)) else { return }
        _ = bucket.forEach(holdsValue: table.holdsValues) { _, stored in
            let element = stored.element
            add(element.expiry ?? -1, element.field, element.value)
            if stored.isOutside { budget -= (element.field.count + element.value.count) / 512 }
            return true
        }
    }
}

extension ElementTable {
    private var tableCopy: TableCopy? {
        guard let copy = unsafe head.pointee.copy else { return nil }
        return unsafe unsafeDowncast(copy.takeUnretainedValue(), to: TableCopy.self)
    }

    /// Must be called before the bucket with the number `index` changes.
    @inline(__always)
    func preserveBucket(_ index: Int) {
        if unsafe head.pointee.copy != nil { preserve(index) }
    }

    /// Must be called before the bucket of the element at `place` changes.
    @inline(__always)
    func preserveBucket(at place: ElementPosition) {
        if unsafe head.pointee.copy != nil { preserve(place) }
    }

    @inline(never)
    private func preserve(_ index: Int) { tableCopy?.preserve(index) }

    @inline(never)
    private func preserve(_ place: ElementPosition) { tableCopy?.preserve(place) }
}
