// Prefetches what a batch of commands will look up, so that the waits for memory overlap.

internal import ApusProtocol
internal import CApusSystem

extension Keyspace {
    /// Hashes `keys` and prefetches what their lookups will read: first all buckets, then all entries with matching
    /// tags, and finally the elements that will be looked up in large collections. For a single key, only the bucket is
    /// prefetched.
    public func prepare(_ keys: KeyBatch, in database: Int) {
        if !usesHashSlots, case let table = self[database][0], !table.buckets.isEmpty, !table.isResizing {
            prepare(keys, inOnly: table.buckets)
        } else {
            prepareInAnyTable(keys, in: database)
        }
        if keys.elementCount > 1 { prefetchElements(of: keys, in: database) }
    }

    private func prepareInAnyTable(_ keys: KeyBatch, in database: Int) {
        let (locator, base, count) = unsafe (locator, keys.base, keys.count)
        for index in 0..<count {
            let key = unsafe locator.key(base[index].bytes, in: database)
            unsafe (base[index].hash, base[index].slot) = (key.hash, key.slot)
            self[database][key.slot].prefetchBucket(key.hash)
        }
        guard count > 1 else { return }
        for index in 0..<count { unsafe self[database][base[index].slot].prefetchEntry(base[index].hash) }
    }

    /// Outside a cluster, a database has one table. These loops keep its array in registers, and call no function.
    @inline(__always)
    private func prepare(_ keys: KeyBatch, inOnly buckets: BucketArray) {
        let (hasher, base, count) = unsafe (environment.hasher, keys.base, keys.count)
        for index in 0..<count {
            let hash = unsafe hasher.hash(of: base[index].bytes)
            unsafe (base[index].hash, base[index].slot) = (hash, locator.slotOutsideCluster(of: hash))
            buckets[hash].prefetch()
        }
        guard count > 1 else { return }
        for index in 0..<count {
            let hash = unsafe base[index].hash
            buckets[hash].prefetchFirstMatch(Bucket.tag(of: hash))
        }
    }

    /// Prefetches consecutive elements of the batch that belong to the same collection. A single element is skipped,
    /// because there would be no other memory access to overlap with.
    @inline(never)
    private func prefetchElements(of keys: KeyBatch, in database: Int) {
        var start = 0
        while start < keys.elementCount {
            let key = unsafe keys[keys.elements[start].keyIndex]
            var end = start &+ 1
            while end < keys.elementCount, unsafe keys.base[keys.elements[end].keyIndex].hash == key.hash { end &+= 1 }
            if end - start > 1, let entry = lookUpQuickly(key, in: database) {
                prefetch(start..<end, of: keys, in: entry)
            }
            start = end
        }
    }

    private func prefetch(_ range: Range<Int>, of keys: KeyBatch, in entry: Entry) {
        switch entry.encoding {
        case .hashTable:
            let table = unsafe ElementTable(base: entry.structure)
            for index in range { table.prefetchSlot(hashElement(index, of: keys)) }
            for index in range { unsafe table.prefetchBucket(keys.elements[index].hash) }
        case .skiplist:
            let members = unsafe SortedMembers(base: entry.structure)
            for index in range { members.prefetchBucket(hashElement(index, of: keys)) }
            for index in range { unsafe members.prefetchMember(keys.elements[index].hash) }
        default: break  // Other encodings have no lookup by hash.
        }
    }

    @inline(__always)
    private func hashElement(_ index: Int, of keys: KeyBatch) -> UInt64 {
        let hash = unsafe environment.hasher.hash(of: keys.elements[index].bytes)
        unsafe keys.elements[index].hash = hash
        return hash
    }
}

extension ElementTable {
    /// Prefetches the word in the directory that points to the bucket of `hash`.
    @inline(__always)
    fileprivate func prefetchSlot(_ hash: UInt64) { unsafe apus_prefetch(slot(of: hash)) }

    /// Prefetches the first three cache lines of the bucket of `hash`. Few buckets are longer.
    @inline(__always)
    fileprivate func prefetchBucket(_ hash: UInt64) { unsafe prefetchBucket(at: slot(of: hash)) }

    /// Prefetches the first three cache lines of the bucket that the directory word `slot` points to.
    @unsafe @inline(__always)
    func prefetchBucket(at slot: UnsafeMutablePointer<UInt>) {
        guard let bucket = unsafe Bucket(slot) else { return }
        for offset in stride(from: 0, to: 3 * 64, by: 64) { unsafe apus_prefetch(bucket.base + offset) }
    }
}
