// Writes the lists of postings of a segment, one after the other.

internal import ApusProtocol

final class PostingWriter {
    let lists = StringTable()
    /// The distinct field masks, each with 16 bytes.
    let masks = ByteBuffer()
    private(set) var postingCount = 0
    private(set) var positionByteCount = 0
    private var codes: [FieldMask: UInt32] = [:]
    private var lastCode: (fields: FieldMask, code: UInt32)?
    private let skips = ByteBuffer()
    private let blocks = ByteBuffer()
    private let positions = ByteBuffer()
    /// The five columns of the open block, one after the other.
    private var numbers = [UInt32](repeating: 0, count: 5 * PostingList.blockLength)
    private var count = 0
    private var openCount = 0

    var isEmpty: Bool { count == 0 }

    /// - Parameter encoded: the positions; empty for a tag, which counts as a part of all fields.
    func add(_ document: Int, frequency: Int, length: Int, fields: FieldMask, positions encoded: Bytes) {
        assert(isEmpty || numbers[openCount - 1] < document, "the documents of a list must ascend")
        if openCount == PostingList.blockLength { closeBlock(withSkip: true) }
        positions.append(encoded)
        let (code, place, step) = (code(of: encoded.isEmpty ? .max : fields), openCount, PostingList.blockLength)
        numbers[place] = UInt32(document)
        numbers[place + step] = UInt32(max(1, frequency))
        numbers[place + 2 * step] = encoded.isEmpty ? 0 : UInt32(length)
        numbers[place + 3 * step] = code
        numbers[place + 4 * step] = UInt32(positions.count)
        count += 1
        openCount = place + 1
    }

    /// Ends the list, and begins the next one.
    func endList() {
        assert(!isEmpty, "a term needs a posting")
        closeBlock(withSkip: count > PostingList.blockLength)
        lists.buffer.append(varint: count)
        lists.buffer.take(skips)
        lists.buffer.take(blocks)
        lists.endString()
        count = 0
    }

    private func code(of fields: FieldMask) -> UInt32 {
        if let lastCode, lastCode.fields == fields { return lastCode.code }
        let code = codes[fields] ?? UInt32(codes.count)
        if code == codes.count {
            codes[fields] = code
            masks.append(fixed: fields)
        }
        lastCode = (fields, code)
        return code
    }

    private func closeBlock(withSkip: Bool) {
        let (numbers, length, count) = (numbers, PostingList.blockLength, openCount)
        if withSkip {
            var blockMax = BlockMax()
            for place in 0..<count {
                let (frequency, wordCount) = (numbers[place + length], Int(numbers[place + 2 * length]))
                let sparseness = UInt32(clamping: BlockMax.sparsenessUnit * wordCount) / frequency
                blockMax.include(BlockMax(frequency: frequency, sparseness: sparseness))
            }
            for number in [numbers[count - 1], UInt32(blocks.count), blockMax.frequency, blockMax.sparseness] {
                skips.append(fixed: number)
            }
        }
        let all = numbers.span
        let heads = InlineArray<5, PackedNumbers.Head> { .init(of: all.extracting($0 * length..<$0 * length + count)) }
        for column in heads.indices { heads[column].write(to: blocks) }
        for column in heads.indices {
            heads[column].pack(all.extracting(column * length..<column * length + count), into: blocks)
        }
        postingCount += count
        positionByteCount += positions.count
        blocks.take(positions)
        openCount = 0
    }
}
