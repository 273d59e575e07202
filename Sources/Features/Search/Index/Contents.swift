// The documents of one index: segments, a builder for the newest ones, and the vectors.
//
// A changed document is removed from its segment, which only clears a bit, and is added again. Merges drop the removed
// ones, and keep the number of segments logarithmic.

internal import ApusCluster
internal import ApusProtocol

/// Thread: the one that has locked the index.
final class Contents: @unchecked Sendable {
    /// Merges up to this size are done at once, so that writes between queries leave few segments.
    private static let quickMerge = (count: 256, byteCount: 64 << 10)
    /// Offsets within a segment have 32 bits.
    private static let greatestByteCount = 1 << 30

    private let schema: Schema
    private let builder: SegmentBuilder
    /// The oldest first.
    private(set) var portions: [Portion] = []
    /// By the number of their field.
    private(set) var vectors: [Int: VectorStore] = [:]
    private var lastSerial: UInt64 = 0
    /// The number of documents in each slot; empty outside a cluster.
    private var slotCounts: [Int32]
    private(set) var occupiedSlots = SlotSet()
    /// The segments of the merge that another thread works on.
    private var merging: [Portion] = []

    init(_ schema: Schema, hasSlots: Bool) {
        self.schema = schema
        builder = SegmentBuilder(schema)
        slotCounts = hasSlots ? Array(repeating: 0, count: slotCount) : []
        for (number, field) in schema.fields.enumerated() { vectors[number] = field.vector.map(VectorStore.init) }
    }

    /// The memory without the builder, and the estimated share of the documents that were not removed.
    var usedBytes: (all: Int, live: Int) {
        var (all, live) = (0, 0)
        func add(_ byteCount: Int, _ count: Int, of total: Int) {
            all += byteCount
            live += Int(Double(byteCount) * Double(count) / Double(max(1, total)))
        }
        for portion in portions { add(portion.segment.usedBytes, portion.count, of: portion.segment.count) }
        for store in vectors.values { add(store.usedBytes, store.count, of: store.storedCount) }
        return (all, live)
    }

    // MARK: Documents

    func contains(_ key: Bytes) -> Bool {
        let hash = StringIndex.hash(of: key)
        return builder.find(key, hash: hash) != nil || portions.contains { $0.find(key, hash: hash) != nil }
    }

    /// Replaces the document of a key, or only removes it.
    func set(_ key: Bytes, slot: Int, expiry: Int64?, to parsed: ParsedDocument?) {
        let hash = StringIndex.hash(of: key)
        let former = remove(key, hash: hash)
        assert(!contains(key), "a key must have at most one live document")
        lastSerial += 1
        let labels = vectors.isEmpty ? [] : replaceVectors(former, by: parsed)
        guard let parsed else { return }
        let (slot, serial) = (slotCounts.isEmpty ? 0 : slot, vectors.isEmpty ? nil : lastSerial)
        builder.add(parsed, key: key, hash: hash, slot: slot, expiry: expiry, serial: serial, labels: labels)
        count(1, in: slot)
        if builder.isFull { portions.append(builder.finish()) }
    }

    /// Returns the labels of the document's vectors by their field.
    private func remove(_ key: Bytes, hash: UInt64) -> [Int: [Int]] {
        if let document = builder.find(key, hash: hash) {
            builder.remove(document)
            return forget(document, builder.columns)
        }
        for place in portions.indices.reversed() {
            guard let document = portions[place].find(key, hash: hash) else { continue }
            portions[place].remove(document)
            return forget(document, portions[place].segment.columns)
        }
        return [:]
    }

    private func forget(_ document: Int, _ columns: Columns) -> [Int: [Int]] {
        count(-1, in: Int(columns.facts[document].slot))
        var labels: [Int: [Int]] = [:]
        for field in vectors.keys {
            columns.numbers[field].forEachValue(of: document) { labels[field, default: []].append(Int($0)) }
        }
        return labels
    }

    private func replaceVectors(_ former: [Int: [Int]], by parsed: ParsedDocument?) -> [Int] {
        vectors.keys.sorted().flatMap { field -> [Int] in
            var records: [[UInt8]] = []
            for case (field, .record(let record)) in parsed?.items ?? [] { records.append(record) }
            return vectors[field]?.replace(former[field] ?? [], by: records, of: lastSerial) ?? []
        }
    }

    private func count(_ change: Int32, in slot: Int) {
        guard !slotCounts.isEmpty else { return }
        slotCounts[slot] += change
        assert(slotCounts[slot] >= 0, "a document was removed twice")
        if slotCounts[slot] == 0 {
            occupiedSlots.remove(slot)
        } else if slotCounts[slot] == change {
            occupiedSlots.insert(slot)
        }
    }

    func removeSlot(_ slot: Int) {
        guard occupiedSlots.contains(slot) else { return }
        seal()
        for place in portions.indices {
            let columns = portions[place].segment.columns
            for document in columns.facts.indices
            where columns.facts[document].slot == slot && portions[place].documents.contains(document) {
                portions[place].remove(document)
                _ = replaceVectors(forget(document, columns), by: nil)
            }
        }
        assert(slotCounts[slot] == 0, "the count of a slot must match its documents")
    }

    func adopt(_ progress: VectorStore.Progress, field: Int) { vectors[field]?.adopt(progress) }

    // MARK: Segments

    /// Makes the newest documents a segment, which queries can search.
    func seal() {
        guard builder.count > 0 else { return }
        portions.append(builder.finish())
        var (start, count, byteCount) = (portions.count, 0, 0)
        while start > 0, case let segment = portions[start - 1].segment, segment !== merging.last?.segment {
            count += segment.count
            byteCount += segment.usedBytes
            guard count <= Self.quickMerge.count, byteCount <= Self.quickMerge.byteCount else { break }
            start -= 1
        }
        guard let range = run(from: start, factor: 3) else { return }
        portions.replaceSubrange(range, with: [Portion(Segment(merging: Array(portions[range]), schema))])
    }

    /// The longest run at the end whose later segments together have `factor` times the documents of its first.
    private func run(from first: Int, factor: Double) -> Range<Int>? {
        var (start, count, byteCount): (Int?, Int, Int) = (nil, 0, 0)
        for place in (first..<portions.count).reversed() {
            byteCount += portions[place].segment.usedBytes
            guard byteCount <= Self.greatestByteCount else { break }
            if place < portions.count - 1, Double(count) >= factor * Double(portions[place].count) { start = place }
            count += portions[place].count
        }
        return start.map { $0..<portions.count }
    }

    /// Returns the segments that another thread should merge now. `endMerge` must follow.
    ///
    /// - Parameter isIdle: whether no writes come in, so that fewer segments are worth more work.
    func beginMerge(isIdle: Bool) -> [Portion]? {
        guard merging.isEmpty else { return nil }
        portions.removeAll { $0.count == 0 }
        let wasteful = portions.firstIndex { Double($0.count) < (isIdle ? 0.9 : 0.6) * Double($0.segment.count) }
        guard let range = run(from: 0, factor: isIdle ? 0.125 : 3) ?? wasteful.map({ $0..<$0 + 1 }) else { return nil }
        merging = Array(portions[range])
        return merging
    }

    /// Replaces the merged segments, and removes the documents that they have lost meanwhile.
    func endMerge(with merged: Portion) {
        let sources = exchange(&merging, with: [])
        guard let first = portions.firstIndex(where: { $0.segment === sources[0].segment }) else { return }
        var (merged, start) = (merged, 0)
        for (source, present) in zip(sources, portions[first...]) {
            assert(present.segment === source.segment, "segments must keep their order during a merge")
            assert(present.count <= source.count, "a segment cannot gain documents")
            if present.count < source.count {
                var (lost, ranks) = (source.documents, DocumentSet.Ranks(source.documents))
                lost.subtract(present.documents)
                lost.forEach { merged.remove(start + ranks[$0]) }
            }
            start += source.count
        }
        assert(start == merged.segment.count, "a merge must keep each live document")
        portions.replaceSubrange(first..<first + sources.count, with: [merged])
    }
}
