// Divides the primary's stream into parts that are applied as a whole: commands, and complete transactions.

internal import ApusCommands
package import ApusProtocol

/// Thread: one.
package struct StreamScanner {
    /// The number of bytes of an incomplete transaction that were examined already.
    private var knownByteCount = 0

    package init() {}

    /// Returns how many bytes of `input` can run now: either the complete commands before the next transaction, or one
    /// transaction.
    /// 0 if the first of them is not complete yet.
    ///
    /// - Parameter isInTransaction: whether `input` continues a transaction that has begun before it.
    package mutating func nextPart(of input: Bytes, isInTransaction: Bool) -> Int {
        var (offset, isOpen) = (knownByteCount, isInTransaction || knownByteCount > 0)
        while let command = Self.command(of: input, at: offset) {
            if isOpen, command.name.isWord("EXEC") || command.name.isWord("DISCARD") {
                knownByteCount = 0
                return command.end
            }
            if !isOpen, command.name.isWord("MULTI") {
                if offset > 0 { return offset }
                isOpen = true
            }
            offset = command.end
        }
        knownByteCount = isOpen ? offset : 0
        return isOpen ? 0 : offset
    }

    /// Returns the name and the end of the command at `offset`; nil if it is not complete. A line break counts as a
    /// command without a name. Malformed bytes are left for the executor to report.
    private static func command(of input: Bytes, at offset: Int) -> (name: Bytes, end: Int)? {
        guard offset < input.count else { return nil }
        let nothing = input[offset..<offset]
        guard input[offset] == UInt8(ascii: "*") else {
            // The primary sends empty lines to show that it is still alive.
            let isLineBreak = input[offset] == UInt8(ascii: "\r") || input[offset] == UInt8(ascii: "\n")
            return (nothing, isLineBreak ? offset + 1 : input.count)
        }
        guard let head = number(of: input, at: offset + 1) else { return nil }
        var (name, end) = (nothing, head.end)
        for index in 0..<max(0, head.value) {
            guard let length = number(of: input, at: end + 1) else { return nil }
            guard length.value >= 0 else { return (nothing, input.count) }
            guard length.value <= input.count - length.end - 2 else { return nil }
            if index == 0 { name = input[length.end..<length.end + length.value] }
            end = length.end + length.value + 2
        }
        return (name, end)
    }

    /// Returns the number of a line that begins at `start`, and the end of the line. Nil if the line is not complete. A
    /// damaged number is −1.
    private static func number(of input: Bytes, at start: Int) -> (value: Int, end: Int)? {
        var end = start
        while end + 1 < input.count {
            if input[end] == UInt8(ascii: "\r") { return (Int(parseInteger(input[start..<end]) ?? -1), end + 2) }
            end += 1
        }
        return nil
    }
}
