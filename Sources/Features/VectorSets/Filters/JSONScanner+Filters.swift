// Reads the values that a filter uses, from JSON or from the filter's own text. It reads only as far as it must, so it
// does not notice an error after the wanted member.

internal import ApusProtocol

extension JSONScanner {
    init(forFilter text: Bytes) { self.init(text, dialect: [.spacesOfC, .singleQuotes, .literalsAsWords]) }

    /// Returns a member of the object that follows. Nil if it is missing, or is an object itself.
    mutating func member(_ name: Bytes) -> FilterValue? {
        guard take("{") else { return nil }
        repeat {
            guard peek() != nil, let key = rawString(), take(":") else { return nil }
            if FilterValue.areEqual(key, name) { return value() }
            guard skipValue() else { return nil }
        } while take(",")
        return nil
    }

    /// Reads a value that is not an object.
    mutating func value() -> FilterValue? {
        guard let first = peek() else { return nil }
        let start = offset
        if first == UInt8(ascii: "[") { return skipValue() ? .list(text[start..<offset]) : nil }
        if isAtString { return rawString().map { .text($0) } }
        if let literal = literal() { return literal == .null ? .null : FilterValue(literal == .true) }
        return number().map { .number($0) }
    }
}
