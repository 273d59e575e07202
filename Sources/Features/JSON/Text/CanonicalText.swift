// Finds values in canonical text, which is the form in which documents are stored and sent.
//
// Canonical text is valid JSON without white space or repeated names, with the fewest escapes and the shortest numbers.
// So equal strings have equal bytes, and nothing here checks syntax. A large value is replaced by one placeholder byte.

internal import ApusProtocol

/// The types of JSON.TYPE.
enum JSONType {
    case null, boolean, integer, number, string, array, object

    var name: StaticString {
        switch self {
        case .null: "null"
        case .boolean: "boolean"
        case .integer: "integer"
        case .number: "number"
        case .string: "string"
        case .array: "array"
        case .object: "object"
        }
    }

    var isNumeric: Bool { self == .integer || self == .number }
    var isContainer: Bool { self == .array || self == .object }
}

/// Leads from a container to one of its values.
enum PathStep: Equatable {
    /// In canonical text, without quotes.
    case name([UInt8])
    /// A negative index counts from the end.
    case index(Int)
}

extension UInt8 {
    /// Canonical text has this byte nowhere else, because strings escape it.
    static var placeholder: Self { 1 }
    static var quote: Self { Self(ascii: "\"") }
    static var backslash: Self { Self(ascii: "\\") }
    static var comma: Self { Self(ascii: ",") }
    static var colon: Self { Self(ascii: ":") }
    static var dot: Self { Self(ascii: ".") }
    static var minus: Self { Self(ascii: "-") }
    static var zero: Self { Self(ascii: "0") }
    static var arrayStart: Self { Self(ascii: "[") }
    static var arrayEnd: Self { Self(ascii: "]") }
    static var objectStart: Self { Self(ascii: "{") }
    static var objectEnd: Self { Self(ascii: "}") }

    var isDecimalDigit: Bool { self &- .zero < 10 }
    var isWhiteSpace: Bool { self <= 0x20 && (self == 0x20 || self == 0x0A || self == 0x0D || self == 0x09) }
    /// The two kinds of brackets differ in one bit.
    var opens: Bool { self | 0x20 == .objectStart }
    var closes: Bool { self | 0x20 == .objectEnd }
}

extension Bytes {
    /// The type of the value that is the whole text. It must not be a placeholder.
    var kind: JSONType {
        switch Unicode.Scalar(self[0]) {
        case "{": return .object
        case "[": return .array
        case "\"": return .string
        case "t", "f": return .boolean
        case "n": return .null
        default: return (1..<count).allSatisfy { self[$0].isDecimalDigit } ? .integer : .number
        }
    }

    var placeholderCount: Int {
        var found = 0
        for offset in 0..<count { found &+= self[offset] == .placeholder ? 1 : 0 }
        return found
    }

    /// Returns the offset of the next quote or backslash, or `count`.
    ///
    /// - Parameter stopsAtUnusual: whether control characters and bytes above 127 end the search, too.
    @inline(__always)
    func endOfPlainBytes(from start: Int, stopsAtUnusual: Bool = false) -> Int {
        let ones: UInt64 = 0x0101_0101_0101_0101
        var offset = start
        while offset <= count &- 8 {
            let word = word64(at: offset)
            let (quotes, backslashes) = (word ^ (ones &* 0x22), word ^ (ones &* 0x5C))
            var marks = ((quotes &- ones) & ~quotes) | ((backslashes &- ones) & ~backslashes)
            if stopsAtUnusual { marks |= (word &- ones &* 0x20) | word }
            marks &= ones &* 0x80
            if marks != 0 { return offset &+ marks.trailingZeroBitCount >> 3 }
            offset &+= 8
        }
        while offset < count {
            let byte = self[offset]
            if byte == .quote || byte == .backslash || stopsAtUnusual && Int8(bitPattern: byte) < 0x20 { break }
            offset &+= 1
        }
        return offset
    }

    @inline(__always)
    func endOfString(at start: Int) -> Int {
        var offset = endOfPlainBytes(from: start &+ 1)
        while self[offset] == .backslash { offset = endOfPlainBytes(from: offset &+ 2) }
        return offset &+ 1
    }

    /// Returns the end of a value inside a container.
    func endOfValue(at start: Int) -> Int {
        var (offset, depth) = (start, 0)
        while true {
            let byte = self[offset]
            if byte == .quote {
                offset = endOfString(at: offset)
                continue
            }
            if byte.opens {
                depth &+= 1
            } else if depth == 0 {
                if byte == .comma || byte.closes { return offset }
            } else if byte.closes {
                depth &-= 1
            }
            offset &+= 1
        }
    }

    /// The number of values in the container that is the whole text.
    var childCount: Int {
        var (offset, found) = (1, 0)
        while offset < count - 1 {
            offset = endOfValue(at: offset) + 1
            found += 1
        }
        return found
    }

    /// Returns where an element of the array begins that is the whole text; `count` if there are fewer.
    func start(ofElement index: Int) -> Int {
        var (offset, remaining) = (count == 2 ? 2 : 1, index)
        while remaining > 0, offset < count {
            offset = endOfValue(at: offset) + 1
            remaining -= 1
        }
        return offset
    }

    /// Returns the place of a value in the container that is the whole text.
    func range(of step: PathStep) -> Range<Int>? {
        switch step {
        case .index(let index):
            guard self[0] == .arrayStart else { return nil }
            let position = index < 0 ? index + childCount : index
            let start = position < 0 ? count : start(ofElement: position)
            return start < count ? start..<endOfValue(at: start) : nil
        case .name(let name):
            guard self[0] == .objectStart else { return nil }
            return name.withBytes { range(ofMember: $0) }
        }
    }

    private func range(ofMember name: Bytes) -> Range<Int>? {
        var offset = 1
        while offset < count &- 1 {
            let colon = endOfString(at: offset)
            let end = endOfValue(at: colon &+ 1)
            if colon &- offset &- 2 == name.count, self[offset + 1..<colon - 1].order(name) == 0 {
                return colon + 1..<end
            }
            offset = end &+ 1
        }
        return nil
    }
}
