// Finds how much of a piece of the log a loss of power has left. Bytes that were not synced may have become zeros.

internal import ApusArchive
package import ApusProtocol

/// Returns the number of bytes at the start of a piece of the log that can be uploaded.
///
/// Zeros at the end never count, which costs no change, because a command ends with a line feed. From the first mark
/// on, the bounds of the commands are known, and the piece ends before a command that is damaged.
///
/// - Parameter start: the offset of the piece in the log. It may lie within a command.
package func intactByteCount(ofLog bytes: Bytes, at start: Int64) -> Int {
    var count = bytes.count
    while count > 0, bytes[count - 1] == 0 { count -= 1 }
    let written = bytes[0..<count]
    guard let mark = Mark.all(in: written, at: start).first(where: { _ in true }) else { return count }
    var (command, position) = (0, Int(mark.offset - start))
    while position < count {
        if written[position] == UInt8(ascii: "*") { command = position }
        guard let end = endOfElement(at: position, in: written) else { return command }
        position = end
    }
    return count
}

/// Returns the end of an argument, or of the line that begins a command; nil if it is damaged.
///
/// The end may lie beyond the bytes, because the next piece may have the rest.
private func endOfElement(at start: Int, in bytes: Bytes) -> Int? {
    func endsLine(at index: Int) -> Bool {
        zip(index..<max(index, bytes.count), "\r\n".utf8).allSatisfy { bytes[$0] == $1 }
    }
    let digits = UInt8(ascii: "0")...UInt8(ascii: "9")
    var end = start + 1
    while end < bytes.count, digits.contains(bytes[end]) { end += 1 }
    let isArgument = bytes[start] == UInt8(ascii: "$")
    guard isArgument || bytes[start] == UInt8(ascii: "*"), endsLine(at: end) else { return nil }
    guard isArgument, end < bytes.count else { return end + 2 }
    guard let length = parseInteger(bytes[start + 1..<end]).flatMap({ UInt32(exactly: $0) }) else { return nil }
    return endsLine(at: end + 2 + Int(length)) ? end + 4 + Int(length) : nil
}
