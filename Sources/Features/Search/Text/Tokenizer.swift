// Splits text into words, at white space and at the punctuation of ASCII. A backslash makes the next byte a letter.

internal import ApusProtocol

struct Tokenizer {
    /// The last word in lower case, as a term.
    private(set) var term: [UInt8] = [Term.word]
    private var offset = 0
    private var usesPairs = false
    /// Whether the character at `offset` has ended the last pair.
    private var isInPair = false

    init(_ language: Language = .english) { begin(language) }

    /// Prepares for another text.
    mutating func begin(_ language: Language) {
        offset = 0
        usesPairs = language.usesPairs
        isInPair = false
    }

    /// Returns the place of the next word.
    mutating func next(in text: Bytes) -> Range<Int>? {
        term.removeLast(term.count - 1)
        var start = offset
        while offset < text.count {
            if text[offset] == UInt8(ascii: "\\"), offset + 1 < text.count, !text[offset + 1].isInWord {
                term.append(text[offset + 1])
                offset += 2
                continue
            }
            let (code, byteCount) = text.character(at: offset)
            let isIdeograph = usesPairs && code.isIdeograph
            if text[offset].isInWord, !isIdeograph, !usesPairs || !code.isWideSeparator {
                term.append(character: code.lowered)
                offset += byteCount
            } else if term.count > 1 {
                break
            } else if isIdeograph, let pair = nextPair(in: text) {
                return pair
            } else {
                offset += byteCount
                start = offset
            }
        }
        return term.count > 1 ? start..<offset : nil
    }

    /// Reads two ideographs, or one that stands alone. Returns nil for the last one of a run, which has its pair.
    private mutating func nextPair(in text: Bytes) -> Range<Int>? {
        let (start, middle) = (offset, offset + text.character(at: offset).byteCount)
        let second = middle < text.count ? text.character(at: middle) : (code: 0, byteCount: 0)
        guard !exchange(&isInPair, with: second.code.isIdeograph) || isInPair else { return nil }
        let end = isInPair ? middle + second.byteCount : middle
        term.append(text[start..<end])
        offset = middle
        return start..<end
    }

    /// Returns the words of a text.
    static func words(of text: [UInt8], in language: Language) -> [[UInt8]] {
        var (tokenizer, words) = (Tokenizer(language), [[UInt8]]())
        text.withBytes { while tokenizer.next(in: $0) != nil { words.append(Array(tokenizer.term.dropFirst())) } }
        return words
    }

    /// Returns the words of a text. The pairs of one run of ideographs are in one list, and each other word is alone.
    static func runs(of text: [UInt8], in language: Language) -> [[[UInt8]]] {
        var (tokenizer, runs, end) = (Tokenizer(language), [[[UInt8]]](), 0)
        while let place = text.withBytes({ tokenizer.next(in: $0) }) {
            if place.lowerBound >= exchange(&end, with: place.upperBound) { runs.append([]) }
            runs[runs.count - 1].append(Array(tokenizer.term.dropFirst()))
        }
        return runs
    }
}

/// The first byte of a term says what follows it. So one dictionary serves all fields.
enum Term {
    static var word: UInt8 { 0 }
    /// The stem of a word that differs from it.
    static var stem: UInt8 { 1 }
    /// The `Metaphone` code of a word in a PHONETIC field.
    static var sound: UInt8 { 5 }

    /// A word, a stem or a sound, with the marks of Redis.
    static func shown(word term: [UInt8]) -> String {
        (term[0] == stem ? "+" : term[0] == sound ? "<" : "") + Array(term.dropFirst()).shown
    }

    /// The beginning of the tags of a field.
    static func tags(of field: Int) -> [UInt8] { head(2, field) }
    /// The term of documents without the field.
    static func missing(_ field: Int) -> [UInt8] { head(3, field) }
    /// The term of documents in which the text field is empty.
    static func empty(_ field: Int) -> [UInt8] { head(4, field) }
    /// The beginning of each `ShapeTerm` of a field.
    static func shapes(of field: Int) -> [UInt8] { head(6, field) }

    private static func head(_ kind: UInt8, _ field: Int) -> [UInt8] {
        [kind, UInt8(truncatingIfNeeded: field >> 8), UInt8(truncatingIfNeeded: field)]
    }
}
