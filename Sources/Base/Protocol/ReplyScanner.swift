// Finds the ends of replies without decoding them, so that the gateway can pass their bytes on.

/// Goes through the replies of a growing buffer. Any line of an unknown type is a reply, too, such as a `RemoteNotice`.
public struct ReplyScanner {
    public struct Malformed: Error {}

    /// The start of the reply that is being scanned.
    public private(set) var start = 0
    /// The start of its next element. It lies beyond the end of the buffer while a long string arrives.
    private var position = 0
    private var missingCount = 1

    public init(at offset: Int = 0) {
        start = offset
        position = offset
    }

    /// Returns the place of the next reply; nil if it is not complete yet.
    ///
    /// - Parameter bytes: those of the last call, and perhaps more.
    public mutating func next(in bytes: Bytes) throws(Malformed) -> Range<Int>? {
        while missingCount > 0 {
            guard let line = Self.line(at: position, in: bytes) else { return nil }
            var (length, childCount) = (0, 0)
            switch bytes[position] {
            case UInt8(ascii: "$"), UInt8(ascii: "="), UInt8(ascii: "!"):
                length = try Self.count(line).map { $0 + 2 } ?? 0
            case UInt8(ascii: "*"), UInt8(ascii: "~"), UInt8(ascii: ">"): childCount = try Self.count(line) ?? 0
            case UInt8(ascii: "%"): childCount = 2 * (try Self.count(line) ?? 0)
            // An attribute is followed by the value that it describes.
            case UInt8(ascii: "|"): childCount = 2 * (try Self.count(line) ?? 0) + 1
            default: break
            }
            position += 1 + line.count + 2 + length
            missingCount += childCount - 1
            guard missingCount <= Self.greatestCount else { throw Malformed() }
        }
        guard position <= bytes.count else { return nil }
        defer {
            start = position
            missingCount = 1
        }
        return start..<position
    }

    /// Notes that some of the bytes before `start` were removed from the buffer.
    public mutating func drop(_ byteCount: Int) { (start, position) = (start - byteCount, position - byteCount) }

    /// The least size that the buffer will have when the present reply is complete.
    public var expectedEnd: Int { position }

    /// Returns the line at `offset` without its type and its line break; nil if it is not complete.
    @inline(__always)
    static func line(at offset: Int, in bytes: Bytes) -> Bytes? {
        var end = offset + 1
        while end < bytes.count - 1 {
            if bytes[end] == UInt8(ascii: "\r") { return bytes[(offset + 1)..<end] }
            end += 1
        }
        return nil
    }

    private static var greatestCount: Int { 1 << 48 }

    /// Returns nil for the length of a null.
    private static func count(_ line: Bytes) throws(Malformed) -> Int? {
        guard let number = parseInteger(line), number >= -1, number <= greatestCount else { throw Malformed() }
        return number < 0 ? nil : Int(number)
    }
}

/// Operations on one complete reply.
extension Bytes {
    public var isError: Bool { self[0] == UInt8(ascii: "-") }
    public var isNull: Bool {
        self[0] == UInt8(ascii: "_") || !isError && count == 5 && self[1] == UInt8(ascii: "-") && !isNumber
    }
    private var isNumber: Bool { self[0] == UInt8(ascii: ":") }

    /// The first line without its type.
    public var headLine: Bytes { ReplyScanner.line(at: 0, in: self) ?? self[0..<0] }
    /// The number in the first line: an integer's value, or the length of an array or a map.
    public var headNumber: Int64 { parseInteger(headLine) ?? 0 }
    /// The bytes after the first line, such as the elements of an array.
    public var body: Bytes { self[Swift.min(count, headLine.count + 3)..<count] }
    /// The content of a bulk string.
    public var string: Bytes { body[0..<Swift.max(0, body.count - 2)] }

    /// Calls `visit` with each element of an array, or with the names and values of a map in turn.
    @inline(__always)
    public func forEachElement(_ visit: (Bytes) -> Void) {
        var scanner = ReplyScanner(at: count - body.count)
        while let range = try? scanner.next(in: self) { visit(self[range]) }
    }

    public var elements: [Bytes] {
        var elements: [Bytes] = []
        forEachElement { elements.append($0) }
        return elements
    }

    public func begins(with text: String) -> Bool {
        var text = text
        return text.withUTF8 { utf8 in
            utf8.count <= count && (0..<utf8.count).allSatisfy { unsafe self[$0] == utf8[$0] }
        }
    }
}

extension [[UInt8]] {
    /// Lends the bytes of all arrays to `body` at once.
    public func withEachBytes<Result>(_ body: ([Bytes]) -> Result) -> Result {
        var joined: [UInt8] = []
        for array in self { joined += array }
        return joined.withBytes { joined in
            var end = 0
            return body(
                map { array in
                    end += array.count
                    return joined[(end - array.count)..<end]
                }
            )
        }
    }
}
