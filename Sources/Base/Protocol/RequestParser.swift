// Parses RESP requests: arrays of bulk strings, which are not copied, and inline requests, which are lines of words.
//
// The parsed part of an incomplete array is remembered (`PartialRequest`), so a huge request is not parsed again for
// each packet.

/// An error in the bytes from a client. The server sends it as a reply and closes the connection.
public enum ProtocolError: Error, Equatable {
    case tooBigInlineRequest
    case tooBigCountLine
    case tooBigBulkLine
    case unbalancedQuotes
    case invalidMultibulkLength
    case unauthenticatedMultibulkLength
    case invalidBulkLength
    case unauthenticatedBulkLength
    case expectedBulk(found: UInt8)
    case invalidLineEnd

    /// The error line, without the minus sign.
    public var text: String {
        switch self {
        case .tooBigInlineRequest: "ERR Protocol error: too big inline request"
        case .tooBigCountLine: "ERR Protocol error: too big mbulk count string"
        case .tooBigBulkLine: "ERR Protocol error: too big bulk count string"
        case .unbalancedQuotes: "ERR Protocol error: unbalanced quotes in request"
        case .invalidMultibulkLength: "ERR Protocol error: invalid multibulk length"
        case .unauthenticatedMultibulkLength: "ERR Protocol error: unauthenticated multibulk length"
        case .invalidBulkLength: "ERR Protocol error: invalid bulk length"
        case .unauthenticatedBulkLength: "ERR Protocol error: unauthenticated bulk length"
        case .invalidLineEnd: "ERR Protocol error: invalid CRLF in request"
        case .expectedBulk(let found):
            "ERR Protocol error: expected '$', got '\(Character(Unicode.Scalar(found)))'"
        }
    }
}

/// The limits for requests. They are lower before the client has authenticated.
public struct RequestLimits: Sendable {
    /// The maximum length of an argument in bytes (`proto-max-bulk-len`).
    public var bulkByteCount: Int
    public var isAuthenticated: Bool
    /// Whether the lines and arguments of an array must end with CR and LF. Redis 7.0 does not check the byte after a
    /// line's CR, or the two bytes after an argument.
    public var checksLineEnds: Bool

    public init(bulkByteCount: Int = 512 << 20, isAuthenticated: Bool = true, checksLineEnds: Bool = false) {
        self.bulkByteCount = bulkByteCount
        self.isAuthenticated = isAuthenticated
        self.checksLineEnds = checksLineEnds
    }

    /// Whether the limits allow every request that `parseUsual` accepts.
    var allowUsual: Bool { isAuthenticated && bulkByteCount >= LineReader.longestShortNumber }

    /// A limit that does not depend on the configuration. It prevents overflows in sums of positions and lengths.
    static let greatestBulkByteCount = Int64(1) << 48
    static let lineByteCount = 64 * 1024
    static let unauthenticatedArgumentCount = 10
    static let unauthenticatedBulkByteCount = 16 * 1024
}

/// The parsed part of a request whose end has not arrived. Positions count from the request's first byte.
public struct PartialRequest: ~Copyable {
    /// The number of arguments that have not arrived yet; nil if their number is unknown.
    var missing: Int?
    /// Where the next line begins.
    var position = 0
    /// The offsets and lengths of the arguments that have arrived.
    var found: [(offset: Int, count: Int)] = []
    /// The number of bytes that must have arrived before parsing can continue. It avoids parsing for each packet of a
    /// large value.
    public fileprivate(set) var neededByteCount = 0
    /// The number of bytes before the argument that is arriving.
    public fileprivate(set) var parsedByteCount = 0

    public init() {}

    public var isUntouched: Bool { missing == nil && position == 0 }

    /// Returns how many bytes to read next if `have` bytes of the request have arrived. This is `usual`, or the missing
    /// part of a large argument, up to 1 MiB. Reading more could move the argument to a larger buffer.
    public func readSize(having have: Int, usual: Int) -> Int {
        neededByteCount > max(have, usual) ? min(neededByteCount - have, 1 << 20) : usual
    }

    /// Returns for how many more bytes to make room. This is all that a large argument lacks, so that it is not moved
    /// again. But a sixteenth must have arrived: a mere announcement gets no memory.
    public func room(having have: Int) -> Int {
        have >= neededByteCount / 16 ? max(0, neededByteCount - have) : 0
    }

    mutating func reset() {
        missing = nil
        position = 0
        found.removeAll(keepingCapacity: false)
        (neededByteCount, parsedByteCount) = (0, 0)
    }
}

/// Parses requests one by one.
enum RequestParser {
    enum Outcome: Equatable {
        /// The request has this length, and its arguments are the last ones in the vector. An empty line or array has
        /// none.
        case complete(byteCount: Int)
        /// The end of the request has not arrived.
        case incomplete
        case failed(ProtocolError)
    }

    /// Parses the request at the beginning of `input`.
    ///
    /// - Parameters:
    ///   - partial: the part of the request that earlier calls have parsed. This call updates it.
    ///   - words: a buffer for the words of an inline request. They are valid until its next use.
    static func parse(
        _ input: Bytes,
        limits: RequestLimits,
        partial: inout PartialRequest,
        words: InputBuffer,
        into arguments: ArgumentVector
    ) -> Outcome {
        guard input.count > 0 else { return .incomplete }
        guard input[0] == UInt8(ascii: "*") else {
            return parseInline(input, words: words, into: arguments)
        }
        if partial.isUntouched {
            let firstArgument = arguments.count
            switch parseWhole(input, limits: limits, into: arguments) {
            case .incomplete: arguments.truncate(to: firstArgument)
            case let outcome: return outcome
            }
        }
        return resume(input, limits: limits, partial: &partial, into: arguments)
    }

    // MARK: Arrays of bulk strings

    /// The fast path: parses requests from `start` on while they are complete arrays whose counts and lengths have at
    /// most three digits. Stops at an empty array, at any other request, or when the batch or its argument vector is
    /// full.
    ///
    /// This loop is separate from the general parser, which checks more cases. It keeps its state in registers, reads a
    /// line as one word and checks the bounds once. So an argument takes 20 instructions instead of 60.
    ///
    /// - Returns: the offset of the first request that was not parsed.
    static func parseUsual(_ input: Bytes, from start: Int, into batch: RequestBatch) -> Int {
        let reader = LineReader(input: input, position: 0)
        let (limit, capacity) = (batch.limit, batch.arguments.capacity)
        let (views, places) = unsafe (batch.arguments.base, batch.places)
        var (position, count, argumentCount) = (start, batch.count, batch.arguments.count)
        requests: while count < limit {
            guard let line = reader.shortLine(UInt8(ascii: "*"), at: position), line.value > 0,
                line.value <= capacity &- argumentCount
            else { break }
            var next = line.end
            for index in 0..<line.value {
                guard let (offset, end) = reader.shortBulk(at: next) else { break requests }
                unsafe (views + argumentCount + index).initialize(to: reader.bytes(at: offset, count: end &- offset))
                next = end &+ 2
            }
            position = next
            let place = RequestBatch.Extent(
                firstArgument: argumentCount,
                argumentCount: line.value,
                endOffset: position
            )
            unsafe (places + count).initialize(to: place)
            count &+= 1
            argumentCount &+= line.value
        }
        batch.didFill(count, argumentCount: argumentCount)
        return position
    }

    /// Tries to parse a request in one pass. Saves no progress if the request is incomplete.
    private static func parseWhole(_ input: Bytes, limits: RequestLimits, into arguments: ArgumentVector) -> Outcome {
        var reader = LineReader(input: input, position: 1)
        guard let line = reader.number() else { return reader.hasLongLine ? .failed(.tooBigCountLine) : .incomplete }
        let count: Int
        do { count = try argumentCount(line, limits) } catch { return .failed(error) }
        for _ in 0..<count {
            switch bulk(&reader, limits) {
            case .found(let offset, let length): unsafe arguments.append(reader.bytes(at: offset, count: length))
            case .missing: return .incomplete
            case .failed(let error): return .failed(error)
            }
        }
        return .complete(byteCount: reader.position)
    }

    /// Continues to parse a request from the state in `partial`, and saves the progress there.
    @inline(never)
    private static func resume(
        _ input: Bytes,
        limits: RequestLimits,
        partial: inout PartialRequest,
        into arguments: ArgumentVector
    ) -> Outcome {
        guard input.count >= partial.neededByteCount else { return .incomplete }
        var reader = LineReader(input: input, position: max(1, partial.position))
        if partial.missing == nil {
            guard let line = reader.number() else {
                return reader.hasLongLine ? .failed(.tooBigCountLine) : .incomplete
            }
            do { partial.missing = try argumentCount(line, limits) } catch { return .failed(error) }
            partial.position = reader.position
        }
        while let missing = partial.missing, missing > 0 {
            switch bulk(&reader, limits) {
            case .found(let offset, let length):
                partial.found.append((offset, length))
                partial.missing = missing - 1
                partial.position = reader.position
            case .missing(let start, let needed):
                (partial.parsedByteCount, partial.neededByteCount) = (start, needed)
                return .incomplete
            case .failed(let error): return .failed(error)
            }
        }
        for (offset, count) in partial.found { unsafe arguments.append(reader.bytes(at: offset, count: count)) }
        partial.reset()
        return .complete(byteCount: reader.position)
    }

    private static func argumentCount(_ line: LineReader.Number, _ limits: RequestLimits) throws(ProtocolError) -> Int {
        guard line.hasLineEnd || !limits.checksLineEnds else { throw .invalidLineEnd }
        guard let count = line.value, count <= Int64(Int32.max) else { throw .invalidMultibulkLength }
        guard limits.isAuthenticated || count <= RequestLimits.unauthenticatedArgumentCount else {
            throw .unauthenticatedMultibulkLength
        }
        return max(0, Int(count))
    }

    private enum Bulk {
        case found(offset: Int, count: Int)
        case missing(from: Int, neededByteCount: Int)
        case failed(ProtocolError)
    }

    /// Parses `$<length>\r\n<bytes>\r\n`. If the bulk string is incomplete, the reader keeps its position.
    @inline(__always)
    private static func bulk(_ reader: inout LineReader, _ limits: RequestLimits) -> Bulk {
        let start = reader.position
        guard let first = reader.peek else { return .missing(from: start, neededByteCount: start + 1) }
        guard first == UInt8(ascii: "$") else {
            // Redis checks the line only when it is complete.
            if reader.endOfLine() != nil { return .failed(.expectedBulk(found: first)) }
            return reader.hasLongLine ? .failed(.tooBigBulkLine) : .missing(from: start, neededByteCount: 0)
        }
        reader.position &+= 1
        guard let line = reader.number() else {
            reader.position = start
            return reader.hasLongLine ? .failed(.tooBigBulkLine) : .missing(from: start, neededByteCount: 0)
        }
        guard line.hasLineEnd || !limits.checksLineEnds else { return .failed(.invalidLineEnd) }
        guard let value = line.value, value >= 0, value <= Int64(limits.bulkByteCount),
            value <= RequestLimits.greatestBulkByteCount
        else { return .failed(.invalidBulkLength) }
        guard limits.isAuthenticated || value <= RequestLimits.unauthenticatedBulkByteCount else {
            return .failed(.unauthenticatedBulkLength)
        }
        let offset = reader.position
        let end = offset &+ Int(value) &+ 2
        guard end <= reader.count else {
            reader.position = start
            return .missing(from: offset, neededByteCount: end)
        }
        guard reader.hasLineEnd(at: end &- 2) || !limits.checksLineEnds else { return .failed(.invalidLineEnd) }
        reader.position = end
        return .found(offset: offset, count: Int(value))
    }

    // MARK: Inline requests

    @inline(never)
    private static func parseInline(_ input: Bytes, words: InputBuffer, into arguments: ArgumentVector) -> Outcome {
        guard let newline = input.firstIndex(of: UInt8(ascii: "\n")) else {
            return input.count > RequestLimits.lineByteCount ? .failed(.tooBigInlineRequest) : .incomplete
        }
        let end = newline > 0 && input[newline - 1] == UInt8(ascii: "\r") ? newline - 1 : newline
        guard let split = splitWords(input[0..<end]) else { return .failed(.unbalancedQuotes) }

        words.release()
        // A byte after each word gives all arguments different addresses, even empty ones.
        words.reserve(split.reduce(1) { $0 + $1.count + 1 })
        for word in split { (word + [0]).withBytes { words.append($0) } }
        var offset = 0
        for word in split {
            arguments.append(words.bytes[offset..<(offset + word.count)])
            offset += word.count + 1
        }
        return .complete(byteCount: newline + 1)
    }
}

/// Reads the lines of a request. Invariant: `0 ≤ position ≤ count`.
@safe
private struct LineReader {
    private let base: UnsafeRawPointer
    let count: Int
    var position: Int
    /// The last position from which `shortLine` can read six bytes. Every bulk string has at least six bytes.
    private let lastStart: Int

    /// The number in a line; `value` is nil if the line contains something else.
    struct Number {
        let value: Int64?
        /// Whether LF follows the CR.
        let hasLineEnd: Bool
    }

    init(input: Bytes, position: Int) {
        unsafe base = input.base
        count = input.count
        self.position = position
        lastStart = input.count &- 6
    }

    @inline(__always)
    private func byte(_ index: Int) -> UInt8 { unsafe base.load(fromByteOffset: index, as: UInt8.self) }

    /// Whether the two bytes at `index`, which must exist, are CR and LF.
    @inline(__always)
    func hasLineEnd(at index: Int) -> Bool {
        UInt16(littleEndian: unsafe base.loadUnaligned(fromByteOffset: index, as: UInt16.self)) == 0x0A0D
    }

    var peek: UInt8? { position < count ? byte(position) : nil }
    var hasLongLine: Bool { count - position > RequestLimits.lineByteCount }

    @inline(__always)
    @unsafe func bytes(at offset: Int, count: Int) -> Bytes { unsafe Bytes(base: base + offset, count: count) }

    /// Returns the position of the line's `\r`; nil unless the byte after it has arrived, too.
    func endOfLine() -> Int? {
        var index = position
        while index < count {
            if byte(index) == UInt8(ascii: "\r") { return index + 1 < count ? index : nil }
            index &+= 1
        }
        return nil
    }

    /// Returns where the bytes of the bulk string at `position` begin and end; nil if it has more than 999 bytes, is
    /// incomplete, or is malformed.
    @inline(__always)
    func shortBulk(at position: Int) -> (offset: Int, end: Int)? {
        guard let length = shortLine(UInt8(ascii: "$"), at: position) else { return nil }
        let end = length.end &+ length.value
        guard end &+ 2 <= count, hasLineEnd(at: end) else { return nil }
        return (length.end, end)
    }

    static var longestShortNumber: Int { 999 }

    /// Returns the number in the line of `type` at `start`, and the position after the line. The number must have one
    /// to three digits. Nil does not mean that the line is invalid.
    ///
    /// The function subtracts the expected bytes, with zeros as digits, from the word at `start`. The difference
    /// consists of the digits, one per byte. If a byte is not as expected, a digit is out of range or another byte of
    /// the difference is not 0.
    @inline(__always)
    func shortLine(_ type: UInt8, at start: Int) -> (value: Int, end: Int)? {
        guard start <= lastStart else { return nil }
        let word = UInt32(littleEndian: unsafe base.loadUnaligned(fromByteOffset: start, as: UInt32.self))
        let head = UInt32(type) | 0x3000
        let one = rotated(word &- (head | 0x0A0D_0000))
        if one <= 9 { return (Int(one), start &+ 4) }
        // Leading zeros are rejected.
        let two = rotated(word &- (head | 0x0D30_0000))
        if two <= 0x9FF, two & 0xFF &- 1 < 9, hasLineEnd(at: start &+ 3) {
            return (Int(two & 0xFF &* 10 &+ two >> 8), start &+ 5)
        }
        let three = rotated(word &- (head | 0x3030_0000))
        let (first, second, third) = (three & 0xFF, three >> 8 & 0xFF, three >> 16)
        guard first &- 1 < 9, second <= 9, third <= 9, hasLineEnd(at: start &+ 4) else { return nil }
        return (Int(first &* 100 &+ second &* 10 &+ third), start &+ 6)
    }

    /// Rotates the lowest byte to the top. That byte is zero if the type byte matched, so one comparison then checks
    /// both the type and the digits.
    @inline(__always)
    private func rotated(_ word: UInt32) -> UInt32 { word >> 8 | word << 24 }

    /// Parses the number in the rest of the line and moves to the next line; nil if the end of the line has not
    /// arrived.
    mutating func number() -> Number? {
        guard let end = endOfLine() else { return nil }
        let text = unsafe bytes(at: position, count: end - position)
        position = end + 2
        return Number(value: parseInteger(text), hasLineEnd: hasLineEnd(at: end))
    }
}

extension Bytes {
    /// Returns the position of the first `byte`.
    public func firstIndex(of byte: UInt8) -> Int? {
        var index = 0
        while index < count {
            if self[index] == byte { return index }
            index &+= 1
        }
        return nil
    }
}
