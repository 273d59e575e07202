// Searches an append-only file for an intact block (`AOFBlock`) after a damaged one.
//
// If an intact block follows, the damage is not just an incomplete write at the end of the file. The file must then not
// be truncated, because valid commands would be lost.

internal import ApusProtocol

/// Searches arbitrary bytes line by line.
struct AOFBlockSearch {
    /// The length and checksum of the bytes since the last line that could begin a block.
    private var block = AOFBlock()
    /// Whether the beginning of the current line was consumed already.
    private var isInsideLine = false

    /// An upper bound for the length of a line that begins or ends a block. The bytes of longer lines need not be kept
    /// until the end of the line has arrived.
    private static let longestMark = 128

    /// Searches the next bytes, as far as their lines are complete.
    ///
    /// - Returns: the number of bytes consumed, and whether these bytes end with the last line of an intact block.
    mutating func search(_ bytes: Bytes) -> (byteCount: Int, hasFoundBlock: Bool) {
        var offset = 0
        while offset < bytes.count {
            let rest = bytes[offset..<bytes.count]
            guard let end = rest.firstIndex(of: UInt8(ascii: "\n")) else {
                guard rest.count > Self.longestMark else { return (offset, false) }
                let searched = rest[0..<rest.count - AOFBlock.begin.count]
                block.update(with: searched)
                isInsideLine = true
                return (offset + searched.count, false)
            }
            let line = rest[0..<end + 1]
            offset += line.count
            if line.hasSuffix(AOFBlock.begin) {
                block = AOFBlock()  // Matched as a suffix: the previous line may have lost its line break.
            } else if !isInsideLine, line.hasPrefix(AOFBlock.endPrefix), block.logOffset(in: line) != nil {
                return (offset, true)
            } else {
                block.update(with: line)
            }
            isInsideLine = false
        }
        return (offset, false)
    }
}
