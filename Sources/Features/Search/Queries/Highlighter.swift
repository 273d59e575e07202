// HIGHLIGHT and SUMMARIZE: marks the words of a query in a text, and cuts the text to the places around them.

internal import ApusCommands
internal import ApusProtocol
internal import ApusScatterGather

struct Highlighter {
    struct Tags {
        /// Nil for all TEXT fields.
        var fields: [[UInt8]]?
        var opening = Array<UInt8>("<b>")
        var closing = Array<UInt8>("</b>")

        init(_ words: inout OptionReader) throws {
            if words.take("FIELDS") { fields = try words.list(for: "HIGHLIGHT") }
            if words.take("TAGS") {
                opening = try words.word(for: "HIGHLIGHT")
                closing = try words.word(for: "HIGHLIGHT")
            }
            guard opening.count + closing.count <= 256 else {
                throw SearchError.badArguments(for: "HIGHLIGHT", "The tags are too long")
            }
        }
    }

    struct Summary {
        var fields: [[UInt8]]?
        var fragmentCount = 3
        var wordCount = 20
        var separator = Array<UInt8>("... ")

        init(_ words: inout OptionReader) throws {
            while true {
                if words.take("FIELDS") {
                    fields = try words.list(for: "SUMMARIZE")
                } else if words.take("FRAGS") {
                    fragmentCount = try words.integer(for: "SUMMARIZE", in: 0...1000)
                } else if words.take("LEN") {
                    wordCount = try words.integer(for: "SUMMARIZE")
                } else if words.take("SEPARATOR") {
                    separator = Array(try words.word(for: "SUMMARIZE").prefix(256))
                } else {
                    return
                }
            }
        }
    }

    /// The bytes of a usual word with its space.
    private static let wordByteCount = 6

    var tags: Tags?
    var summary: Summary?
    private var exact: [[UInt8]: FieldMask] = [:]
    private var patterns: [(pattern: Pattern, fields: FieldMask)] = []

    var isWanted: Bool { tags != nil || summary != nil }

    mutating func learnWords(of query: Query) {
        query.root.forEachWord { terms in
            for (term, fields) in terms.exact { exact[term, default: 0] |= fields }
            patterns += terms.patterns
        }
    }

    /// - Parameter name: that of a field in the index, or in the document.
    func apply(to text: [UInt8], named name: [UInt8], _ schema: Schema, _ stemmer: Stemmer, _ budget: Budget) throws
        -> [UInt8]
    {
        let numbers = schema.fields.indices.filter {
            schema.fields[$0].name == name || schema.fields[$0].identifier == name
        }
        let (names, mask) = (
            numbers.map { schema.fields[$0].name } + [name], numbers.reduce(0) { $0 | schema.masks[$1] }
        )
        func isChosen(_ fields: [[UInt8]]?) -> Bool { fields?.contains(where: names.contains) ?? true }
        let (tags, summary) = (
            tags.flatMap { isChosen($0.fields) ? $0 : nil }, summary.flatMap { isChosen($0.fields) ? $0 : nil }
        )
        guard mask != 0, tags != nil || summary != nil else { return text }
        try budget.spend(text.count * (40 + 10 * patterns.count))
        let found = text.withBytes { matches(in: $0, mask, schema, stemmer) }
        guard let summary else { return Self.mark(text, text.indices, found, tags) }
        return fragments(of: text, found, summary).flatMap { Self.mark(text, $0, found, tags) + summary.separator }
    }

    /// The places of the matching words. Pairs of ideographs that overlap are joined.
    private func matches(in text: Bytes, _ mask: FieldMask, _ schema: Schema, _ stemmer: Stemmer) -> [Range<Int>] {
        var (tokenizer, found, scratch) = (Tokenizer(stemmer.language), [Range<Int>](), [Int]())
        func isWanted(_ term: [UInt8]) -> Bool {
            guard !schema.isStopWord(term.dropFirst()) else { return false }
            if (exact[term] ?? 0) & mask != 0 { return true }
            return term.withBytes { bytes in
                if mask & schema.phoneticFields != 0, term.count > Metaphone.shortestIndexedWord,
                    let code = Metaphone.code(of: bytes[1..<bytes.count]), (exact[[Term.sound] + code] ?? 0) & mask != 0
                {
                    return true
                }
                let stem = term.count > 4 ? stemmer.stem(of: bytes[1..<bytes.count]) : nil
                return (stem.flatMap { exact[[Term.stem] + $0] } ?? 0) & mask != 0
                    || patterns.contains {
                        $1 & mask != 0 && term.starts(with: $0.prefix) && $0.matches(bytes, scratch: &scratch)
                    }
            }
        }
        while let place = tokenizer.next(in: text) {
            guard isWanted(tokenizer.term) else { continue }
            let start = found.last?.overlaps(place) == true ? found.removeLast().lowerBound : place.lowerBound
            found.append(start..<place.upperBound)
        }
        return found
    }

    private static func mark(_ text: [UInt8], _ part: Range<Int>, _ found: [Range<Int>], _ tags: Tags?) -> [UInt8] {
        var (result, start) = ([UInt8](), part.lowerBound)
        for place in found where place.lowerBound >= start && place.upperBound <= part.upperBound {
            result += text[start..<place.lowerBound]
            result += (tags?.opening ?? []) + text[place] + (tags?.closing ?? [])
            start = place.upperBound
        }
        return result + text[start..<part.upperBound]
    }

    /// The parts with the most matches, in the order of the text. Without a match, it is the beginning.
    private func fragments(of text: [UInt8], _ found: [Range<Int>], _ summary: Summary) -> [Range<Int>] {
        let width = summary.wordCount * Self.wordByteCount
        var groups: [(place: Range<Int>, count: Int)] = found.isEmpty ? [(0..<min(width / 2, text.count), 0)] : []
        for place in found {
            if let last = groups.last, place.upperBound - last.place.lowerBound <= width {
                groups[groups.count - 1] = (last.place.lowerBound..<place.upperBound, last.count + 1)
            } else {
                groups.append((place, 1))
            }
        }
        let chosen = groups.sorted { $0.count > $1.count }.prefix(summary.fragmentCount).sorted {
            $0.place.lowerBound < $1.place.lowerBound
        }
        var last = 0
        return chosen.map { place, _ in
            let margin =
                max(0, summary.wordCount - (place.count + Self.wordByteCount - 1) / Self.wordByteCount) / 2
                * Self.wordByteCount
            var (start, end) = (
                max(last, place.lowerBound - margin), min(text.count, max(last, place.upperBound + margin))
            )
            while start > last, start < text.count, text[start - 1].isInWord { start -= 1 }
            while end < text.count, text[end].isInWord { end += 1 }
            while start < end, text[start].isSpace { start += 1 }
            while start < end, text[end - 1].isSpace { end -= 1 }
            last = end
            return start..<end
        }
    }
}
