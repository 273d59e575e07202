// The documents of one term in a segment.
//
//     list      count, size of the postings, skips, postings, positions
//     skip      for each 128 postings after the first: the document before them, and their two offsets; 4 bytes each
//     posting   (distance from the last document) × 4 + form, and by the form:
//                 0   nothing, for a tag
//                 1   the fields; the frequency is 1, and the position has one byte
//                 2   the fields, the frequency, and the size of the positions
//     positions for each posting, the distances from the last position
//
// All other numbers have variable length.

internal import ApusProtocol

struct Posting {
    var document = 0
    var frequency = 1
    var fields = FieldMask.max
    /// The place of its positions in `PostingList.positions`.
    var positions = 0..<0
}

private let blockLength = 128
private let skipByteCount = 12

/// It is valid as long as its segment.
struct PostingList {
    let count: Int
    let positions: Bytes
    private let skips: Bytes
    private let postings: Bytes

    init(_ bytes: Bytes) {
        var offset = 0
        count = bytes.varying(at: &offset)
        let byteCount: Int = bytes.varying(at: &offset)
        let start = offset + (count - 1) / blockLength * skipByteCount
        (skips, postings) = (bytes[offset..<start], bytes[start..<start + byteCount])
        positions = bytes[start + byteCount..<bytes.count]
    }

    /// Visits the postings of `candidates`. Blocks without any are not read.
    @inline(__always)
    func forEach(among candidates: DocumentSet, _ body: (Posting) -> Void) {
        let blockCount = skips.count / skipByteCount + 1
        func skip(_ block: Int, _ part: Int) -> Int {
            block == 0 ? 0 : Int(skips.word32(at: (block - 1) * skipByteCount + 4 * part))
        }
        for block in 0..<blockCount {
            var (document, offset, end) = (skip(block, 0), skip(block, 1), skip(block, 2))
            if block + 1 < blockCount, !candidates.mayHave(from: document, to: skip(block + 1, 0)) { continue }
            for _ in 0..<min(blockLength, count - block * blockLength) {
                let (head, start) = (postings.varying(at: &offset, as: Int.self), end)
                var (fields, frequency) = (FieldMask.max, 1)
                document &+= head >> 2
                if head & 3 != 0 { fields = postings.varying(at: &offset, as: FieldMask.self) }
                if head & 2 != 0 {
                    frequency = postings.varying(at: &offset)
                    end &+= postings.varying(at: &offset)
                } else {
                    end &+= head & 1
                }
                guard candidates.contains(document) else { continue }
                body(Posting(document: document, frequency: frequency, fields: fields, positions: start..<end))
            }
        }
    }
}

/// Writes one list after the other.
final class PostingWriter {
    private let (skips, postings, positions) = (ByteBuffer(), ByteBuffer(), ByteBuffer())
    private var (count, lastDocument) = (0, 0)

    var isEmpty: Bool { count == 0 }

    /// - Parameter encoded: the positions; empty for a tag.
    func add(_ document: Int, frequency: Int, fields: FieldMask, positions encoded: Bytes) {
        if count > 0, count % blockLength == 0 {
            for number in [lastDocument, postings.count, positions.count] { skips.append(fixed: UInt32(number)) }
        }
        let form = encoded.isEmpty ? 0 : frequency == 1 && encoded.count == 1 ? 1 : 2
        postings.append(varying: (document - lastDocument) << 2 | form)
        if form != 0 { postings.append(varying: fields) }
        if form == 2 {
            postings.append(varying: frequency)
            postings.append(varying: encoded.count)
        }
        positions.append(encoded)
        (count, lastDocument) = (count + 1, document)
    }

    /// Adds the list to a table, and begins the next one.
    func finish(into table: StringTable) {
        table.buffer.append(varying: count)
        table.buffer.append(varying: postings.count)
        func move(_ part: ByteBuffer) {
            table.buffer.append(part.bytes)
            part.removeAll()
        }
        move(skips)
        move(postings)
        move(positions)
        table.endString()
        (count, lastDocument) = (0, 0)
    }
}
