// Checks that a server's bytes are complete and valid replies in RESP2 or RESP3.

internal import ApusCommands
internal import ApusProtocol

/// Reads one reply after the other.
struct ReplyCheck {
    let bytes: Bytes
    /// The version of RESP, 2 or 3.
    let version: UInt8
    private(set) var offset = 0

    init(_ bytes: Bytes, version: UInt8) { (self.bytes, self.version) = (bytes, version) }

    /// The number of replies from here to the end; nil if one of them is invalid or incomplete. `offset` is then after
    /// the last valid part.
    mutating func countReplies() -> Int? {
        var count = 0
        while offset < bytes.count {
            guard skipReply() else { return nil }
            count += 1
        }
        return count
    }

    /// Skips the next reply; false if it is invalid or incomplete.
    private mutating func skipReply() -> Bool {
        /// The number of parts that the reply still needs.
        var missing = 1
        while missing > 0 {
            guard let parts = skipPart() else { return false }
            missing += parts - 1
        }
        return true
    }

    /// Skips one part: a scalar or an aggregate's header. Returns how many elements follow; nil if it is invalid.
    private mutating func skipPart() -> Int? {
        guard offset < bytes.count, let line = line() else { return nil }
        switch bytes[offset] {
        case UInt8(ascii: "+"), UInt8(ascii: "-"): return end(of: line, elements: 0)
        case UInt8(ascii: ":"): return parseInteger(line) == nil ? nil : end(of: line, elements: 0)
        case UInt8(ascii: "$"): return skipBulk(line)
        case UInt8(ascii: "*"):
            if isNull(line) { return end(of: line, elements: 0) }
            return count(line).flatMap { end(of: line, elements: $0) }
        default: return version == 3 ? skipPartOfVersion3(line) : nil
        }
    }

    private mutating func skipPartOfVersion3(_ line: Bytes) -> Int? {
        switch bytes[offset] {
        case UInt8(ascii: "_"): return line.isEmpty ? end(of: line, elements: 0) : nil
        case UInt8(ascii: "#"): return line.isWord("t") || line.isWord("f") ? end(of: line, elements: 0) : nil
        case UInt8(ascii: ","): return isDouble(line) ? end(of: line, elements: 0) : nil
        case UInt8(ascii: "("): return line.isEmpty ? nil : end(of: line, elements: 0)
        case UInt8(ascii: "="): return skipBulk(line)
        case UInt8(ascii: "~"), UInt8(ascii: ">"): return count(line).flatMap { end(of: line, elements: $0) }
        case UInt8(ascii: "%"): return count(line).flatMap { end(of: line, elements: 2 * $0) }
        // The reply itself follows its attributes.
        case UInt8(ascii: "|"): return count(line).flatMap { end(of: line, elements: 2 * $0 + 1) }
        default: return nil
        }
    }

    private mutating func skipBulk(_ line: Bytes) -> Int? {
        if isNull(line) { return end(of: line, elements: 0) }
        guard let count = count(line) else { return nil }
        let end = offset + 1 + line.count + 2 + count
        guard end + 2 <= bytes.count, bytes[end] == 0x0D, bytes[end + 1] == 0x0A else { return nil }
        offset = end + 2
        return 0
    }

    // MARK: Lines

    /// The text between the type and the end of the line; nil if the line does not end with CR and LF.
    private func line() -> Bytes? {
        var end = offset + 1
        while end < bytes.count, bytes[end] != 0x0D, bytes[end] != 0x0A { end += 1 }
        guard end + 1 < bytes.count, bytes[end] == 0x0D, bytes[end + 1] == 0x0A else { return nil }
        return bytes[offset + 1..<end]
    }

    private mutating func end(of line: Bytes, elements: Int) -> Int {
        offset += 1 + line.count + 2
        return elements
    }

    /// Whether the line is the length −1, which means null in RESP2. RESP3 has a separate type for null.
    private func isNull(_ line: Bytes) -> Bool { version == 2 && line.isWord("-1") }

    private func count(_ line: Bytes) -> Int? {
        guard let number = parseInteger(line), number >= 0, number <= 1 << 40 else { return nil }
        return Int(number)
    }

    private func isDouble(_ line: Bytes) -> Bool {
        ["inf", "-inf", "nan"].contains(line.text) || Double(line.text) != nil
    }
}
