// Combines strings for BITOP, 64 bits at a time.

internal import ApusProtocol

enum BitOperation {
    case and, or, xor, not
    /// The operations of Redis 8.2: the bits of the first string that no other has (DIFF), those of the others that the
    /// first lacks (DIFF1), those of the first that another has (ANDOR), and those that exactly one has (ONE).
    case onlyFirst, onlyOthers, firstAndOther, exactlyOne

    var isFromRedis8: Bool { ![.and, .or, .xor, .not].contains(self) }

    init?(named word: Bytes) {
        if word.isWord("AND") {
            self = .and
        } else if word.isWord("OR") {
            self = .or
        } else if word.isWord("XOR") {
            self = .xor
        } else if word.isWord("NOT") {
            self = .not
        } else if word.isWord("DIFF") {
            self = .onlyFirst
        } else if word.isWord("DIFF1") {
            self = .onlyOthers
        } else if word.isWord("ANDOR") {
            self = .firstAndOther
        } else if word.isWord("ONE") {
            self = .exactlyOne
        } else {
            return nil
        }
    }
}

/// The combination of the strings added so far. Shorter strings are padded with zeros.
struct CombinedBits {
    private let operation: BitOperation
    private var words: [UInt64] = []
    /// The first string, or for `exactlyOne` the bits that any string has. Only the operations of Redis 8 need it.
    private var reference: [UInt64] = []
    private var isEmpty = true
    /// The length of the longest string.
    private(set) var byteCount = 0

    init(_ operation: BitOperation) { self.operation = operation }

    mutating func add(_ string: Bytes) {
        byteCount = max(byteCount, string.count)
        let wordCount = (byteCount + 7) / 8
        words.append(contentsOf: repeatElement(0, count: wordCount - words.count))
        if operation.isFromRedis8 { reference.append(contentsOf: repeatElement(0, count: wordCount - reference.count)) }
        // Each operation has its own loop, so that the operation is not chosen again for each word.
        switch operation {
        case .not: for index in words.indices { words[index] = ~string.word(at: index * 8) }
        case .and where !isEmpty: for index in words.indices { words[index] &= string.word(at: index * 8) }
        case .xor: for index in words.indices { words[index] ^= string.word(at: index * 8) }
        case .or, .and: for index in words.indices { words[index] |= string.word(at: index * 8) }
        case .exactlyOne:
            for index in words.indices {
                let word = string.word(at: index * 8)
                words[index] = words[index] & ~word | word & ~reference[index]
                reference[index] |= word
            }
        case _ where isEmpty:
            for index in words.indices { reference[index] = string.word(at: index * 8) }
            if operation == .onlyFirst { words = reference }
        case .onlyFirst: for index in words.indices { words[index] &= ~string.word(at: index * 8) }
        case .onlyOthers: for index in words.indices { words[index] |= string.word(at: index * 8) & ~reference[index] }
        case .firstAndOther:
            for index in words.indices { words[index] |= string.word(at: index * 8) & reference[index] }
        }
        isEmpty = false
    }

    /// Calls `body` with the `byteCount` bytes of the result, which must not be empty.
    func withBytes(_ body: (Bytes) -> Void) {
        unsafe words.withUnsafeBytes { buffer in
            guard let base = buffer.baseAddress else { return }
            unsafe body(Bytes(base: base, count: byteCount))
        }
    }
}
