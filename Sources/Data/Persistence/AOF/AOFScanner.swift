// Finds the ends of commands and comments in an append-only file, however many pieces they arrive in.

internal import ApusProtocol

/// The reason why bytes are neither a command nor a comment.
public enum AOFSyntaxError: Error, Equatable, Sendable {
    case unexpectedByte(UInt8, expected: Character)
    case invalidNumber
    case missingLineEnd
    case tooLongComment
}

/// A scanner that can resume inside a command, so that complete arguments are not scanned again when more bytes arrive.
struct AOFScanner {
    /// The offset of the next byte to scan.
    var offset = 0
    /// The number of arguments of the current command that are missing.
    private var missingCount = 0

    /// The maximum length of a comment, including its line break. Redis refuses longer ones.
    static let longestComment = 1023
    /// The maximum length of an argument. It prevents overflows in sums of offsets and lengths.
    private static let longestArgument = Int64(1) << 48

    var isInsideCommand: Bool { missingCount > 0 }

    /// Moves `offset` past the next command or comment. Returns false if its end has not arrived.
    mutating func skip(_ bytes: Bytes) throws(AOFSyntaxError) -> Bool {
        if missingCount == 0 {
            guard offset < bytes.count else { return false }
            if bytes[offset] == UInt8(ascii: "#") { return try skipComment(bytes) }
            var next = offset
            guard let count = try Self.number(after: "*", in: bytes, at: &next) else { return false }
            guard count > 0 else { throw .invalidNumber }
            (offset, missingCount) = (next, count)
        }
        while missingCount > 0 {
            var next = offset
            guard let count = try Self.number(after: "$", in: bytes, at: &next), bytes.count - next >= count + 2 else {
                return false
            }
            guard bytes.word16(at: next + count) == Self.lineEnd else { throw .missingLineEnd }
            offset = next + count + 2
            missingCount -= 1
        }
        return true
    }

    private mutating func skipComment(_ bytes: Bytes) throws(AOFSyntaxError) -> Bool {
        let line = bytes[offset..<min(offset + Self.longestComment, bytes.count)]
        guard let end = line.firstIndex(of: UInt8(ascii: "\n")) else {
            guard line.count < Self.longestComment else { throw .tooLongComment }
            return false
        }
        offset += end + 1
        return true
    }

    /// "\r\n" as a little-endian number.
    private static let lineEnd: UInt16 = 0x0A0D

    /// Reads a line of `mark` and a number at `offset`, and moves `offset` past it. Returns nil if the end of the line
    /// has not arrived.
    private static func number(
        after mark: Character,
        in bytes: Bytes,
        at offset: inout Int
    ) throws(AOFSyntaxError) -> Int? {
        guard offset < bytes.count else { return nil }
        guard bytes[offset] == mark.asciiValue else { throw .unexpectedByte(bytes[offset], expected: mark) }
        let line = bytes[offset + 1..<min(offset + 1 + longestIntegerText + 2, bytes.count)]
        guard let end = line.firstIndex(of: UInt8(ascii: "\r")) else {
            guard line.count <= longestIntegerText else { throw .invalidNumber }
            return nil
        }
        guard end <= longestIntegerText else { throw .invalidNumber }
        guard end + 1 < line.count else { return nil }
        guard line[end + 1] == UInt8(ascii: "\n"), let number = parseInteger(line[0..<end]),
            (0...longestArgument).contains(number)
        else { throw .invalidNumber }
        offset += 1 + end + 2
        return Int(number)
    }

    /// Appends the arguments of a complete command to `arguments`, and returns their number.
    static func read(_ command: Bytes, into arguments: ArgumentVector) -> Int {
        var offset = 0
        guard let count = try? number(after: "*", in: command, at: &offset) else { return 0 }
        for _ in 0..<count {
            guard let length = try? number(after: "$", in: command, at: &offset) else { return 0 }
            arguments.append(command[offset..<offset + length])
            offset += length + 2
        }
        return count
    }
}
