// Checks JSON text (RFC 8259) from outside, and makes it canonical.
//
// Most input is nearly canonical already. So the reader copies long runs of it, and only writes where it deviates.

internal import ApusProtocol

struct JSONParser {
    /// A value with the number of containers around its innermost part.
    typealias Parsed = (value: Piece, depth: Int)

    private let input: Bytes
    private let greatestDepth: Int
    private var offset = 0
    /// The input before this offset is in `output`, or was dropped.
    private var copied = 0
    private var output = Piece()
    /// The hashes of the names in the open objects.
    private var nameHashes: [UInt64] = []
    private var deepest = 0

    static func read(_ text: Bytes, greatestDepth: Int) throws(JSONError) -> Parsed {
        var reader = JSONParser(input: text, greatestDepth: greatestDepth)
        reader.output.text.reserveCapacity(text.count)
        do throws(JSONError) {
            try reader.readValue(inside: 0)
            _ = reader.peek()
            guard reader.offset == text.count else { throw reader.failure("expected the end") }
        } catch {
            throw encodingFault(of: text).map { .invalidText($0, offset: 0) } ?? error
        }
        reader.flush()
        reader.output.text.fitCapacity()
        return (reader.output, reader.deepest)
    }

    /// The cause of an error that an editor does not show.
    private static func encodingFault(of text: Bytes) -> StaticString? {
        let head = text[0..<min(3, text.count)].array
        if head.starts(with: [0xEF, 0xBB, 0xBF]) { return "the text begins with a byte order mark" }
        let isWide = head.starts(with: [0xFF, 0xFE]) || head.starts(with: [0xFE, 0xFF]) || head.prefix(2).contains(0)
        return isWide ? "the text seems to be UTF-16 or UTF-32, and must be UTF-8" : nil
    }

    // MARK: Copying

    /// The byte at the offset; zero at the end.
    private var next: UInt8 { offset < input.count ? input[offset] : 0 }
    /// The place in the output that corresponds to the offset.
    private var position: Int { output.text.count &+ offset &- copied }

    private func failure(_ reason: StaticString) -> JSONError { .invalidText(reason, offset: offset) }

    private mutating func flush() { drop(from: offset) }

    /// Leaves the input from `start` to the offset out of the output.
    private mutating func drop(from start: Int) {
        output.text.append(input[copied..<start])
        copied = offset
    }

    /// Drops white space, and returns the next byte.
    @inline(__always)
    private mutating func peek() -> UInt8 {
        let byte = next
        guard byte.isWhiteSpace else { return byte }
        let start = offset
        while next.isWhiteSpace { offset += 1 }
        drop(from: start)
        return next
    }

    @inline(__always)
    private mutating func take(_ byte: UInt8) -> Bool {
        guard peek() == byte else { return false }
        offset &+= 1
        return true
    }

    // MARK: Values

    private mutating func readValue(inside depth: Int) throws(JSONError) {
        let first = peek()
        let (start, firstBlock) = (position, output.blocks.count)
        var mayRepeatNames = false
        if first == .quote {
            try readString()
        } else if first.opens {
            guard depth < greatestDepth else { throw failure("nested too deeply") }
            deepest = max(deepest, depth + 1)
            offset += 1
            if first == .arrayStart { try readElements(depth + 1) } else { mayRepeatNames = try readMembers(depth + 1) }
        } else {
            return first == .minus || first.isDecimalDigit ? try readNumber() : try readLiteral()
        }
        let size = Piece.size(textCount: position &- start, blockCount: output.blocks.count &- firstBlock)
        if size > Piece.greatestSize || mayRepeatNames { rebuild(from: start, firstBlock: firstBlock) }
    }

    /// Moves the last value into a block if it is large, and removes its repeated names.
    @inline(never)
    private mutating func rebuild(from start: Int, firstBlock: Int) {
        flush()
        var value = Piece(Block(output.removeSuffix(from: start, firstBlock: firstBlock)))
        value.normalize()
        output.append(value)
    }

    private mutating func readElements(_ depth: Int) throws(JSONError) {
        if take(.arrayEnd) { return }
        repeat { try readValue(inside: depth) } while take(.comma)
        guard take(.arrayEnd) else { throw failure("expected , or ]") }
    }

    /// Returns whether a name may occur twice.
    private mutating func readMembers(_ depth: Int) throws(JSONError) -> Bool {
        if take(.objectEnd) { return false }
        let first = nameHashes.count
        nameHashes.reserveCapacity(32)
        var mayRepeat = false
        repeat {
            guard peek() == .quote else { throw failure("expected a name in double quotes") }
            let start = offset
            try readString()
            // A name with a changed escape has another text. Many names are cheaper to check in a block.
            mayRepeat = mayRepeat || copied > start || nameHashes.count - first > 128
            if !mayRepeat { mayRepeat = !note(name: input[start..<offset], since: first) }
            guard take(.colon) else { throw failure("expected :") }
            try readValue(inside: depth)
        } while take(.comma)
        guard take(.objectEnd) else { throw failure("expected , or }") }
        nameHashes.removeLast(nameHashes.count - first)
        return mayRepeat
    }

    /// Returns false if the object has a name with the same hash.
    @inline(__always)
    private mutating func note(name: Bytes, since first: Int) -> Bool {
        var hash = UInt64(name.count)
        for index in 0..<name.count { hash = hash &* 0x100_0000_01B3 &+ UInt64(name[index]) }
        for index in first..<nameHashes.count where nameHashes[index] == hash { return false }
        nameHashes.append(hash)
        return true
    }

    private mutating func readLiteral() throws(JSONError) {
        var scanner = JSONScanner(input)
        scanner.offset = offset
        guard scanner.literal() != nil else { throw failure("expected a value") }
        offset = scanner.offset
    }

    // MARK: Strings

    @inline(__always)
    private mutating func readString() throws(JSONError) {
        offset = input.endOfPlainBytes(from: offset &+ 1, stopsAtUnusual: true)
        while next != .quote {
            try readUnusualCharacter()
            offset = input.endOfPlainBytes(from: offset, stopsAtUnusual: true)
        }
        offset &+= 1
    }

    private mutating func readUnusualCharacter() throws(JSONError) {
        guard offset < input.count else { throw failure("the string does not end") }
        guard next >= 0x20 else { throw failure("a control character needs an escape") }
        guard next == .backslash else {
            guard let length = input.lengthOfCharacter(at: offset) else { throw failure("invalid UTF-8") }
            return offset += length
        }
        guard let escape = JSONEscape(in: input, at: offset) else { throw failure("invalid escape") }
        offset += escape.byteCount
        guard escape.byteCount > 2 || escape.scalar == "/" else { return }
        drop(from: offset - escape.byteCount)
        output.text.append(escaping: escape.scalar)
    }

    // MARK: Numbers

    private mutating func readNumber() throws(JSONError) {
        let start = offset
        if next == .minus { offset += 1 }
        let firstDigit = offset
        if next == .zero { offset += 1 } else { try readDigits() }
        let point = offset
        if next == .dot {
            offset += 1
            try readDigits()
        }
        if next | 0x20 == UInt8(ascii: "e") {
            offset += 1
            if next == .minus || next == UInt8(ascii: "+") { offset += 1 }
            try readDigits()
        } else if offset == point {
            if isInteger(input[start..<offset]) { return }
        } else if isShortest(input[firstDigit..<offset], point: point - firstDigit) {
            return
        }
        guard let double = parseDouble(input[start..<offset], isSaturating: true), double.isFinite else {
            throw .invalidText("the number is out of range", offset: start)
        }
        drop(from: start)
        output.text.append(number: .double(double))
    }

    @inline(__always)
    private mutating func readDigits() throws(JSONError) {
        guard next.isDecimalDigit else { throw failure("expected a digit") }
        repeat { offset &+= 1 } while next.isDecimalDigit
    }

    /// Whether digits with an optional sign fit in `Int64` or `UInt64`. −0 is no integer.
    private func isInteger(_ text: Bytes) -> Bool {
        text[0] == .minus ? parseInteger(text) != nil : text.count < 20 || parseUnsigned(text) != nil
    }

    /// Whether digits with a point are surely canonical. A double keeps any 15 digits.
    private func isShortest(_ text: Bytes, point: Int) -> Bool {
        guard text.count <= 16 else { return false }
        if text[text.count - 1] == .zero { return text.count == point + 2 }
        return text[0] != .zero || text.count < 8 || (2..<7).contains { text[$0] != .zero }
    }
}
