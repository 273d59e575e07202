// The reasons why an append-only file cannot be loaded, as texts for the log.

/// An error in an append-only file, with its position. An incomplete last command is not an error (`AOFEnd.cut`).
public struct AOFError: Error, Equatable {
    public enum Reason: Equatable, Sendable {
        /// The error is in the RDB file with which the append-only file begins.
        case preamble(RDBFileError)
        case syntax(AOFSyntaxError)
        /// The block (`AOFBlock`) at `offset` is corrupted, but a later, intact block ends at `intactEnd`. Truncating
        /// the file at `offset` would lose valid commands.
        case damagedBlock(intactEnd: Int)
        /// A block ends here, but its first line is missing.
        case blockEndWithoutBegin
        /// The block at `offset` has lost or gained commands.
        case editedBlock
        /// A later version has written the file (`AOFFormat`). The file is not damaged, and must not be repaired.
        case newerFormat(Int)
    }

    public let reason: Reason
    /// The position in the file.
    public let offset: Int

    public var isNewerFormat: Bool { if case .newerFormat = reason { true } else { false } }

    init(_ reason: Reason, at offset: Int) { (self.reason, self.offset) = (reason, offset) }
}

extension AOFError: CustomStringConvertible {
    public var description: String {
        switch reason {
        case .preamble(let error): error.description
        case .syntax(let error): "\(error) at byte \(offset)"
        case .damagedBlock(let intactEnd):
            "the block at byte \(offset) is damaged, but intact data follow until byte \(intactEnd)"
        case .editedBlock: "the block at byte \(offset) has another size than when it was written"
        case .blockEndWithoutBegin: "the block that ends at byte \(offset) has no beginning"
        case .newerFormat(let format):
            "its format \(format) is newer than \(AOFFormat.version), the newest that this version of Apus reads. "
                + "Use the version that wrote the file, or a later one"
        }
    }
}

extension AOFSyntaxError: CustomStringConvertible {
    public var description: String {
        switch self {
        case .unexpectedByte(let byte, let expected): "there is the byte \(byte) where '\(expected)' was expected"
        case .invalidNumber: "a number is invalid"
        case .missingLineEnd: "an argument has another length than its head says"
        case .tooLongComment: "a comment is longer than \(AOFScanner.longestComment) bytes"
        }
    }
}
