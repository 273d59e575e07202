// Finds out whether some terms follow each other in a document. It decodes only the positions that it needs.

internal import ApusProtocol

/// It is valid as long as the segment of its terms.
struct Phrase {
    private struct Word {
        var cursor: PostingList.Cursor
        /// Where the next position is encoded.
        var offset = 0
        var position = 0
    }

    private var words: [Word]

    init(_ cursors: [PostingList.Cursor]) { words = cursors.map { Word(cursor: $0) } }

    /// It is fastest for documents in ascending order.
    mutating func occurs(in document: Int, _ budget: Budget) throws -> Bool {
        var words = words.mutableSpan
        for index in words.indices {
            guard words[index].cursor.find(document) else { return false }
            try budget.spend(8 + words[index].cursor.posting.positions.count)
            words[index].offset = 0
            words[index].position = 0
        }
        // Each word in turn moves to its place after `start`, or moves `start`. Positions begin with 1.
        var (start, index, agreeingCount) = (1, 0, 0)
        while agreeingCount < words.count {
            let encoded = words[index].cursor.posting.positions
            var (offset, position) = (words[index].offset, words[index].position)
            while position < start + index {
                guard offset < encoded.count else { return false }
                position &+= encoded.varint(at: &offset)
            }
            words[index].offset = offset
            words[index].position = position
            agreeingCount = position == start + index ? agreeingCount + 1 : 1
            start = position - index
            index = index + 1 == words.count ? 0 : index + 1
        }
        return true
    }
}
