// Turns the bytes of RESP2 and RESP3 replies into values. The bytes may arrive in pieces of any size.

/// Reads the replies of one connection. Push messages and attributes are skipped.
package struct ReplyParser {
    package struct Malformed: Error {}

    /// An array or a map whose elements are still being read.
    private struct Container {
        let kind: Unicode.Scalar
        let count: Int
        var elements: [Reply] = []
    }

    /// Values are freed, compared and printed by recursion, on stacks that may be small.
    package static let greatestDepth = 128

    private var bytes: [UInt8] = []
    private var offset = 0
    private var open: [Container] = []

    package init() {}

    package mutating func append(_ piece: ArraySlice<UInt8>) {
        if offset == bytes.count { bytes = [] } else { bytes.removeFirst(offset) }
        offset = 0
        bytes += piece
    }

    /// Returns the next reply; nil if it is not complete yet.
    package mutating func next() throws(Malformed) -> Reply? {
        while true {
            let value: Reply
            if let last = open.last, last.elements.count == last.count {
                open.removeLast()
                guard let whole = Self.value(of: last) else { continue }
                value = whole
            } else {
                let depth = open.count
                guard let read = try readElement() else {
                    if open.count > depth { continue }
                    return nil
                }
                value = read
            }
            guard !open.isEmpty else { return value }
            open[open.count - 1].elements.append(value)
        }
    }

    /// Returns nil if bytes are missing, or if it has opened a container.
    private mutating func readElement() throws(Malformed) -> Reply? {
        guard let end = bytes[offset...].firstIndex(of: UInt8(ascii: "\n")) else { return nil }
        guard end - offset >= 2, bytes[end - 1] == UInt8(ascii: "\r") else { throw Malformed() }
        let (kind, line) = (Unicode.Scalar(bytes[offset]), bytes[(offset + 1)..<(end - 1)])
        let text = String(decoding: line, as: UTF8.self)
        if "$=!".unicodeScalars.contains(kind), text != "-1" {
            return try readString(kind, byteCount: Self.count(text), at: end + 1)
        }
        offset = end + 1
        switch (kind, text) {
        case ("_", ""), ("$", "-1"), ("*", "-1"): return .null
        case ("+", _), ("(", _): return .string(Array(line))
        case ("-", _): return .error(text)
        case ("#", "t"), ("#", "f"): return .boolean(text == "t")
        // Some counters, such as the cursors of scans, are above `Int.max`.
        case (":", _): return Int(text).map(Reply.integer) ?? .string(Array(line))
        case (",", _):
            guard let number = Double(text) else { throw Malformed() }
            return .double(number)
        case ("*", _), ("~", _), (">", _), ("%", _), ("|", _):
            guard open.count < Self.greatestDepth else { throw Malformed() }
            open.append(Container(kind: kind, count: try Self.count(text) * (kind == "%" || kind == "|" ? 2 : 1)))
            return nil
        default: throw Malformed()
        }
    }

    private mutating func readString(_ kind: Unicode.Scalar, byteCount: Int, at start: Int) throws(Malformed)
        -> Reply?
    {
        guard bytes.count - start >= byteCount + 2 else { return nil }
        let content = bytes[start..<start + byteCount]
        offset = content.endIndex + 2
        guard bytes[content.endIndex..<offset].elementsEqual("\r\n".utf8) else { throw Malformed() }
        if kind == "!" { return .error(String(decoding: content, as: UTF8.self)) }
        return .string(Array(content.dropFirst(kind == "=" ? "txt:".count : 0)))
    }

    private static func count(_ text: String) throws(Malformed) -> Int {
        guard let count = Int(text), (0...1 << 48).contains(count) else { throw Malformed() }
        return count
    }

    /// Returns nil for a container that is skipped.
    private static func value(of container: Container) -> Reply? {
        let elements = container.elements
        switch container.kind {
        case ">", "|": return nil
        case "%": return .map(elements)
        default: return .array(elements)
        }
    }
}
