// Selects the terms for a prefix, a suffix, a wildcard or a fuzzy word.

internal import ApusKeyspace
internal import ApusProtocol

struct Pattern {
    private enum Test {
        case any
        case suffix([UInt8])
        case infix([UInt8])
        /// `?` and `*` have the codes `one` and `many`.
        case wildcard([UInt32])
        case near([UInt32], distance: Int)
    }

    /// All matching terms begin with these bytes.
    let prefix: [UInt8]
    /// The number of bytes before the word of a term.
    private let headCount: Int
    private let test: Test
    /// The pattern as a client would write it.
    let shown: String

    private static let one = UInt32.max
    private static let many = UInt32.max - 1

    init(_ head: [UInt8], _ word: [UInt8], isOpenBefore: Bool, isOpenAfter: Bool) {
        prefix = isOpenBefore ? head : head + word
        headCount = head.count
        test = !isOpenBefore ? .any : isOpenAfter ? .infix(word) : .suffix(word)
        shown = (isOpenBefore ? "*" : "") + word.shown + (isOpenAfter ? "*" : "")
    }

    /// A backslash in `wildcard` takes the meaning from the next character.
    init(_ head: [UInt8], wildcard: [UInt8]) {
        var (codes, isEscaped) = ([UInt32](), false)
        for code in wildcard.withBytes(\.characters) {
            switch Unicode.Scalar(exchange(&isEscaped, with: false) ? 0 : code) {
            case "\\": isEscaped = true
            case "?": codes.append(Self.one)
            case "*": codes.append(Self.many)
            default: codes.append(code)
            }
        }
        prefix = codes.prefix { $0 < Self.many }.reduce(into: head) { $0.append(character: $1) }
        headCount = head.count
        test = .wildcard(codes)
        shown = "w'\(wildcard.shown)'"
    }

    init(_ head: [UInt8], near word: [UInt8], distance: Int) {
        prefix = head
        headCount = head.count
        test = .near(word.withBytes(\.characters), distance: distance)
        shown = "FUZZY{\(word.shown)}"
    }

    /// The steps that the test of a term may take.
    func work(for term: Bytes) -> Int {
        switch test {
        case .any, .suffix, .infix: 4 + term.count / 16
        case .wildcard(let codes): 8 + term.count * (1 + codes.count / 8)
        case .near(let codes, _): 8 + min(term.count, 4 * codes.count + 12) * (1 + codes.count / 8)
        }
    }

    /// - Parameter term: begins with `prefix`.
    func matches(_ term: Bytes, scratch: inout [Int]) -> Bool {
        let word = term[headCount..<term.count]
        switch test {
        case .any: return true
        case .suffix(let end):
            return word.count >= end.count
                && end.withBytes { word[word.count - end.count..<word.count].isEqual(to: $0) }
        case .infix(let part): return part.withBytes(word.contains)
        case .wildcard(let codes): return Self.matches(word, codes)
        case .near(let codes, let limit):
            return word.count >= codes.count - limit
                && word.editDistance(to: codes, upTo: limit, &scratch).whole <= limit
        }
    }

    /// After a mismatch, only the last star takes one more character.
    private static func matches(_ word: Bytes, _ codes: [UInt32]) -> Bool {
        var (offset, place) = (0, 0)
        var star: (offset: Int, place: Int)?
        while offset < word.count {
            let (code, byteCount) = word.character(at: offset)
            if place < codes.count, codes[place] == many {
                place += 1
                star = (offset, place)
            } else if place < codes.count, codes[place] == one || codes[place] == code {
                offset += byteCount
                place += 1
            } else if let last = star {
                offset = last.offset + word.character(at: last.offset).byteCount
                place = last.place
                star = (offset, place)
            } else {
                return false
            }
        }
        return codes[place...].allSatisfy { $0 == many }
    }
}

extension Bytes {
    /// Returns Levenshtein's distance of `codes` from this word, and the least one from a prefix of it. A result above
    /// `limit` is not exact.
    func editDistance(to codes: [UInt32], upTo limit: Int, _ row: inout [Int]) -> (whole: Int, ofPrefix: Int) {
        row.removeAll(keepingCapacity: true)
        row += 0...codes.count
        var (offset, ofPrefix) = (0, codes.count)
        while offset < count {
            let (code, byteCount) = character(at: offset)
            var (diagonal, least) = (row[0], row[0] + 1)
            row[0] = least
            for place in codes.indices {
                let cost = Swift.min(diagonal + (codes[place] == code ? 0 : 1), row[place] + 1, row[place + 1] + 1)
                diagonal = row[place + 1]
                least = Swift.min(least, cost)
                row[place + 1] = cost
            }
            guard least <= limit else { return (least, ofPrefix) }
            offset += byteCount
            ofPrefix = Swift.min(ofPrefix, row[codes.count])
        }
        return (row[codes.count], ofPrefix)
    }
}
