// Some documents of an index, with their terms and values. A segment never changes, so any thread can search it.

internal import ApusKeyspace
internal import ApusProtocol

/// Its documents are the numbers from 0 to `count` − 1, in the order in which they were written.
final class Segment: Sendable {
    let keys: StringIndex
    /// Sorted.
    let terms: StringTable
    private let postings: StringTable
    private let masks: ByteBuffer
    let columns: Columns
    let usedBytes: Int
    let postingCount: Int
    let positionByteCount: Int

    init(keys: StringIndex, terms: StringTable, _ writer: PostingWriter, columns: consuming Columns, _ schema: Schema) {
        assert(writer.isEmpty && writer.lists.count == terms.count, "each term needs one finished list")
        assert((0..<terms.count).dropFirst().allSatisfy { terms[$0 - 1].precedes(terms[$0]) }, "terms must ascend")
        postings = writer.lists
        masks = writer.masks
        postingCount = writer.postingCount
        positionByteCount = writer.positionByteCount
        for _ in 0..<PackedNumbers.padding { postings.buffer.append(byte: 0) }
        for table in [keys.strings, terms, postings] { table.fit() }
        columns.finish(schema.fields)
        usedBytes = keys.usedBytes + terms.usedBytes + postings.usedBytes + masks.capacity + columns.usedBytes
        self.keys = keys
        self.terms = terms
        self.columns = columns
        assert(self.columns.facts.count == keys.count, "each document needs a key and its facts")
    }

    var count: Int { keys.count }
    var postingByteCount: Int { terms.usedBytes + postings.usedBytes }

    func postings(of term: Int) -> PostingList { PostingList(postings.bytes(from: term), masks: masks.bytes) }

    func find(term: Bytes) -> Int? {
        let index = terms.lowerBound(of: term)
        return index < terms.count && terms[index].isEqual(to: term) ? index : nil
    }

    /// The terms that begin with `prefix`.
    func terms(beginningWith prefix: Bytes) -> Range<Int> {
        let start = terms.lowerBound(of: prefix)
        return start..<(start..<terms.count).partitioningIndex { !terms[$0].starts(with: prefix) }
    }

    /// Creates a segment with the documents of `portions`, in their order.
    convenience init(merging portions: [Portion], _ schema: Schema) {
        let (keys, terms) = (StringIndex(), StringTable())
        var (columns, starts) = (Columns(fieldCount: schema.fields.count), [Int]())
        keys.reserve(portions.reduce(0) { $0 + $1.count })
        for portion in portions {
            starts.append(keys.count)
            columns.append(portion.documents, of: portion.segment.columns)
            portion.documents.forEach {
                keys.append(portion.segment.keys[$0], hash: StringIndex.hash(of: portion.segment.keys[$0]))
            }
        }
        let (ranks, writer) = (portions.map { DocumentSet.Ranks($0.documents) }, PostingWriter())
        var next = Heap<NextTerm>()
        for (place, portion) in portions.enumerated() where portion.segment.terms.count > 0 {
            next.insert(NextTerm(text: portion.segment.terms[0], portion: place, index: 0))
        }
        while let term = next.first {
            let (portion, start, rank) = (portions[term.portion], starts[term.portion], ranks[term.portion])
            let (list, index) = (portion.segment.postings(of: term.index), term.index + 1)
            list.forEach(among: portion.documents, estimate: portion.count) {
                writer.add(
                    start + rank[$0.document],
                    frequency: $0.frequency,
                    length: $0.length,
                    fields: $0.fields,
                    positions: $0.positions
                )
            }
            if index < portion.segment.terms.count {
                next.replaceFirst(by: NextTerm(text: portion.segment.terms[index], portion: term.portion, index: index))
            } else {
                _ = next.popFirst()
            }
            guard !writer.isEmpty, next.first?.text.isEqual(to: term.text) != true else { continue }
            terms.append(term.text)
            writer.endList()
        }
        extendLifetime(portions)
        self.init(keys: keys, terms: terms, writer, columns: columns, schema)
    }

    private struct NextTerm: HeapElement {
        let text: Bytes
        let portion: Int
        let index: Int

        func precedes(_ other: NextTerm) -> Bool {
            let order = text.order(other.text)
            return order < 0 || order == 0 && portion < other.portion
        }
    }
}

/// The documents of a segment that still count. A copy is a snapshot.
struct Portion {
    let segment: Segment
    private(set) var documents: DocumentSet
    private(set) var count: Int
    /// The sum of the lengths of the documents.
    private(set) var totalLength: Int

    init(_ segment: Segment) {
        self.segment = segment
        documents = DocumentSet(all: segment.count)
        count = segment.count
        totalLength = segment.columns.facts.reduce(0) { $0 + Int($1.length) }
    }

    var isWhole: Bool { count == segment.count }

    mutating func remove(_ document: Int) {
        guard documents.contains(document) else { return }
        documents.remove(document)
        count -= 1
        totalLength -= Int(segment.columns.facts[document].length)
        assert(count > 0 ? totalLength >= 0 : totalLength == 0, "the total must be that of the remaining documents")
    }

    @inline(__always)
    mutating func removeAll(where isGone: (Int) -> Bool) {
        let present = documents
        present.forEach { if isGone($0) { remove($0) } }
    }

    func find(_ key: Bytes, hash: UInt64) -> Int? {
        segment.keys.find(key, hash: hash).flatMap { documents.contains($0) ? $0 : nil }
    }
}
