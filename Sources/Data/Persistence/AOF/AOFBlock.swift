// The comment lines that enclose a block: commands that were written to the append-only file together.
//
//     #[                                       the beginning
//     *3 …                                     commands, and possibly an `AOFPosition`
//     #]1234 98765 e9c6d914c4b8d9ca            the end
//
// The last line contains the number of bytes between both lines, the offset in the change log (the stream of all
// writes) at which the block ends, and a CRC-64 of everything between the first line and the checksum. Redis and Valkey
// skip both lines, because they begin with `#`.
//
// So a reader detects a block that is incomplete or corrupted. The first line tells the reader to expect a checksum.
// Commands outside blocks, such as those that Redis has written, have no checksum.

internal import ApusProtocol

/// Computes and verifies the last line of one block.
struct AOFBlock {
    private var checksum = CRC64()
    private var byteCount = 0

    static let begin = Array("#[\r\n".utf8)
    static let endPrefix = Array("#]".utf8)

    /// Adds the next bytes of the block to its length and checksum.
    mutating func update(with bytes: Bytes) {
        checksum.update(with: bytes)
        byteCount += bytes.count
    }

    /// Returns the last line of the block.
    ///
    /// - Parameter logOffset: the offset in the change log at which the block ends.
    func end(logOffset: Int64) -> [UInt8] {
        let numbers = Array("#]\(byteCount) \(logOffset) ".utf8)
        var checksum = checksum
        numbers.withBytes { checksum.update(with: $0) }
        return numbers + Array("\(checksum.value.hexText)\r\n".utf8)
    }

    /// Returns the offset in the change log from the last line of a block; nil if the line does not match the block's
    /// bytes.
    func logOffset(in line: Bytes) -> Int64? {
        Self.numbers(in: line).flatMap { line.isEqual(to: end(logOffset: $0.logOffset)) ? $0.logOffset : nil }
    }

    /// Reads the last line of a block.
    static func numbers(in line: Bytes) -> (byteCount: Int64, logOffset: Int64)? {
        let words = line.array.dropFirst(endPrefix.count).split(separator: UInt8(ascii: " "))
        let numbers = words.prefix(2).compactMap { Array($0).withBytes { parseInteger($0) } }
        return words.count == 3 && numbers.count == 2 ? (numbers[0], numbers[1]) : nil
    }

    /// Whether the line is intact, and was written for a block of another size. No crash leaves that.
    func wasEdited(endingWith line: Bytes) -> Bool {
        guard let numbers = Self.numbers(in: line), numbers.byteCount != byteCount else { return false }
        return !line.hasSuffix(Array(end(logOffset: numbers.logOffset).suffix(18)))
    }
}

extension Bytes {
    /// Whether the bytes begin with `prefix`.
    func hasPrefix(_ prefix: [UInt8]) -> Bool {
        count >= prefix.count && self[0..<prefix.count].isEqual(to: prefix)
    }

    func hasSuffix(_ suffix: [UInt8]) -> Bool {
        count >= suffix.count && self[count - suffix.count..<count].isEqual(to: suffix)
    }

    func isEqual(to array: [UInt8]) -> Bool { array.withBytes { order($0) } == 0 }
}
