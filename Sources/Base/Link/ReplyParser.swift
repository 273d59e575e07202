// Turns the bytes of RESP2 and RESP3 replies into values. The bytes may arrive in pieces of any size.

package import ApusProtocol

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

    private var open: [Container] = []

    package init() {}

    /// Takes the next reply out of `input`; nil if it is not complete yet.
    package mutating func next(from input: InputBuffer) throws(Malformed) -> Reply? {
        while true {
            let value: Reply
            if let last = open.last, last.elements.count == last.count {
                open.removeLast()
                guard let whole = Self.value(of: last) else { continue }
                value = whole
            } else {
                let depth = open.count
                guard let read = try readElement(input) else {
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
    private mutating func readElement(_ input: InputBuffer) throws(Malformed) -> Reply? {
        let bytes = input.bytes
        guard let end = bytes.lineEnd else { return nil }
        guard end >= 2, bytes[end - 1] == UInt8(ascii: "\r") else { throw Malformed() }
        let (kind, line) = (Unicode.Scalar(bytes[0]), bytes[1..<(end - 1)])
        let text = line.text
        if "$=!".unicodeScalars.contains(kind), text != "-1" {
            return try Self.readString(kind, at: end + 1..<end + 1 + Self.count(text), of: input)
        }
        defer { input.consume(end + 1) }
        switch (kind, text) {
        case ("_", ""), ("$", "-1"), ("*", "-1"): return .null
        case ("+", _), ("(", _): return .string(line.array)
        case ("-", _): return .error(text)
        case ("#", "t"), ("#", "f"): return .boolean(text == "t")
        // Some counters, such as the cursors of scans, are above `Int.max`.
        case (":", _): return Int(text).map(Reply.integer) ?? .string(line.array)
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

    private static func readString(_ kind: Unicode.Scalar, at range: Range<Int>, of input: InputBuffer)
        throws(Malformed)
        -> Reply?
    {
        let (bytes, end) = (input.bytes, range.upperBound)
        guard bytes.count >= end + 2 else { return nil }
        guard bytes[end] == UInt8(ascii: "\r"), bytes[end + 1] == UInt8(ascii: "\n") else { throw Malformed() }
        defer { input.consume(end + 2) }
        if kind == "!" { return .error(bytes[range].text) }
        return .string(bytes[range.dropFirst(kind == "=" ? "txt:".count : 0)].array)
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

extension Bytes {
    /// The offset of the first line feed.
    var lineEnd: Int? { (0..<count).first { self[$0] == UInt8(ascii: "\n") } }
}

extension Reply {
    /// Returns nil unless the bytes begin with a whole reply.
    package init?(parsing bytes: Bytes) {
        let input = InputBuffer()
        input.append(bytes)
        var parser = ReplyParser()
        guard let reply = try? parser.next(from: input) else { return nil }
        self = reply
    }
}
