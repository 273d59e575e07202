// The documents of one term in a segment. Each number can be read without those before it.
//
//     list    count (varint), skips, blocks of 128 postings
//     skip    for each block, if there are several: its last document, its offset, and its `BlockMax`; 4 bytes each
//     block   the heads of five `PackedNumbers`, their bits, and the positions
//
// The five are the documents, the frequencies, the lengths of the documents, the codes of the fields, and the ends of the
// positions. With the lengths here, ranking reads only consecutive bytes. A code is a place in the segment's list of
// field masks. Positions are varints: the distances from the last position in the document.

internal import ApusProtocol

struct Posting {
    fileprivate let block: PostingList.Block
    fileprivate let place: Int

    var document: Int { @inline(__always) get { block.documents[place] } }
    var frequency: Int { @inline(__always) get { block.frequencies[place] } }
    /// That of the document; 0 for a tag.
    var length: Int { @inline(__always) get { block.lengths[place] } }
    var fields: FieldMask { @inline(__always) get { block.fields(at: place) } }

    /// Empty for a tag.
    var positions: Bytes {
        @inline(__always) get { block.positions[(place == 0 ? 0 : block.ends[place &- 1])..<block.ends[place]] }
    }
}

/// Limits the scores of some postings, whatever the statistics of a query are.
struct BlockMax {
    static let unknown = BlockMax(frequency: .max, sparseness: 0)
    static let sparsenessUnit = 16

    /// The greatest.
    var frequency: UInt32 = 0
    /// The least quotient of a document's length and the frequency, times `sparsenessUnit`.
    var sparseness = UInt32.max

    mutating func include(_ other: BlockMax) {
        frequency = max(frequency, other.frequency)
        sparseness = min(sparseness, other.sparseness)
    }
}

/// It is valid as long as its segment.
struct PostingList {
    struct Block {
        fileprivate let count: Int
        fileprivate let documents, frequencies, lengths, codes, ends: PackedNumbers
        /// Other bytes follow the positions.
        fileprivate let positions: Bytes
        private let masks: Bytes

        fileprivate init(_ bytes: Bytes, count: Int, masks: Bytes) {
            var offset = 0
            @inline(__always) func head() -> PackedNumbers.Head { PackedNumbers.Head(bytes, at: &offset) }
            @inline(__always) func numbers(_ head: PackedNumbers.Head) -> PackedNumbers {
                PackedNumbers(head, count: count, in: bytes, at: &offset)
            }
            let heads = (head(), head(), head(), head(), head())
            documents = numbers(heads.0)
            frequencies = numbers(heads.1)
            lengths = numbers(heads.2)
            codes = numbers(heads.3)
            ends = numbers(heads.4)
            self.count = count
            self.masks = masks
            positions = bytes[offset..<bytes.count]
        }

        @inline(__always)
        fileprivate func fields(at place: Int) -> FieldMask {
            let offset = 16 &* codes[place]
            return FieldMask(masks.word64(at: offset &+ 8)) << 64 | FieldMask(masks.word64(at: offset))
        }

        /// Visits the postings that have one of some fields, and whose frequency and length pass a test. The test runs
        /// for all first, so that a rare result costs no mispredicted branches.
        @inline(__always)
        func forEach(in wanted: FieldMask, where passes: (Int, Int) -> Bool, _ body: (Posting) -> Void) {
            let (frequencies, lengths) = (frequencies, lengths)
            for start in stride(from: 0, to: count, by: 64) {
                var passed: UInt64 = 0
                for place in start..<min(count, start + 64) {
                    passed |= (passes(frequencies[place], lengths[place]) ? 1 : 0) &<< place
                }
                while passed != 0 {
                    let place = start &+ passed.trailingZeroBitCount
                    if fields(at: place) & wanted != 0 { body(Posting(block: self, place: place)) }
                    passed &= passed &- 1
                }
            }
        }

        /// Visits the postings that have one of some fields.
        @inline(__always)
        func forEach(in wanted: FieldMask, _ body: (Posting) -> Void) {
            let areAlike = codes.areEqual
            guard !areAlike || fields(at: 0) & wanted != 0 else { return }
            for place in 0..<count where areAlike || fields(at: place) & wanted != 0 {
                body(Posting(block: self, place: place))
            }
        }
    }

    static let blockLength = 128
    private static let skipByteCount = 16

    let count: Int
    private let skips: Bytes
    private let blocks: Bytes
    private let masks: Bytes

    /// - Parameter bytes: the list, and at least `PackedNumbers.padding` further bytes.
    init(_ bytes: Bytes, masks: Bytes) {
        var offset = 0
        count = bytes.varint(at: &offset)
        let start = offset + (count > Self.blockLength ? ((count - 1) / Self.blockLength + 1) * Self.skipByteCount : 0)
        skips = bytes[offset..<start]
        blocks = bytes[start..<bytes.count]
        self.masks = masks
    }

    var blockIndices: Range<Int> { 0..<max(1, skips.count / Self.skipByteCount) }

    @inline(__always)
    private func skip(_ block: Int, _ part: Int) -> UInt32 {
        skips.word32(at: block &* Self.skipByteCount &+ 4 &* part)
    }

    @inline(never)
    func block(_ index: Int) -> Block {
        let start = index == 0 ? 0 : Int(skip(index, 1))
        return Block(
            blocks[start..<blocks.count],
            count: min(Self.blockLength, count - index * Self.blockLength),
            masks: masks
        )
    }

    @inline(__always)
    func blockMax(ofBlock index: Int) -> BlockMax {
        skips.isEmpty ? .unknown : BlockMax(frequency: skip(index, 2), sparseness: skip(index, 3))
    }

    /// Visits the postings of `candidates` that have one of some fields, in ascending order.
    ///
    /// - Parameter estimate: at least the number of candidates. Few of them are looked up one by one.
    @inline(__always)
    func forEach(among candidates: DocumentSet, estimate: Int, in fields: FieldMask = .max, _ body: (Posting) -> Void) {
        if 12 * estimate + candidates.work < count {
            var cursor = Cursor(self, in: fields)
            return candidates.forEach { if cursor.find($0) { body(cursor.posting) } }
        }
        for index in blockIndices {
            block(index).forEach(in: fields) { if candidates.contains($0.document) { body($0) } }
        }
    }

    /// Inserts all documents that have the term in one of some fields.
    func insertDocuments(in fields: FieldMask, into set: inout DocumentSet) {
        for index in blockIndices {
            let block = block(index)
            if !block.codes.areEqual {
                block.forEach(in: fields) { set.insert($0.document) }
            } else if block.fields(at: 0) & fields != 0 {
                set.insert(block.documents, count: block.count)
            }
        }
    }

    /// Looks up documents. It is fastest if they ascend.
    struct Cursor {
        let list: PostingList
        let fields: FieldMask
        private var block: Block
        private var index = 0
        private var place = 0
        /// The documents that belong into the block.
        private var covered: Range<Int>
        private var lastDocument = 0

        init(_ list: PostingList, in fields: FieldMask) {
            self.list = list
            self.fields = fields
            block = list.block(0)
            covered = 0..<(list.skips.isEmpty ? .max : Int(list.skip(0, 0)) + 1)
        }

        /// That of the last document that was found.
        var posting: Posting { @inline(__always) get { Posting(block: block, place: place) } }

        /// Returns whether the document has the term in one of the fields.
        mutating func find(_ document: Int) -> Bool {
            if !covered.contains(document) { enterBlock(of: document) } else if document < lastDocument { place = 0 }
            assert(covered.contains(document), "the skips must lead to the block of a document")
            lastDocument = document
            let documents = block.documents
            if documents[place] < document {
                // These steps need no branches. They end at the last place if all documents are smaller.
                var (start, length) = (place, block.count &- place)
                while length > 1 {
                    let half = length >> 1
                    start &+= half & ((documents[start &+ half &- 1] &- document) >> 63)
                    length &-= half
                }
                place = start
            }
            return documents[place] == document && block.fields(at: place) & fields != 0
        }

        private mutating func enterBlock(of document: Int) {
            let (list, last) = (list, list.blockIndices.upperBound - 1)
            let isNext = document >= covered.upperBound && document <= list.skip(index + 1, 0)
            index = isNext ? index + 1 : (0..<last).partitioningIndex { list.skip($0, 0) >= document }
            block = list.block(index)
            place = 0
            let end = index == last ? .max : Int(list.skip(index, 0)) + 1
            covered = (index == 0 ? 0 : Int(list.skip(index - 1, 0)) + 1)..<end
        }
    }
}
