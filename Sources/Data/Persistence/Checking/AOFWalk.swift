// Walks through the commands of an append-only file, and reports errors as redis-check-aof does.

internal import ApusProtocol

/// Checks the syntax of one file, and tracks the current offset and line number.
struct AOFWalk {
    struct Failure: Error {
        /// The text that redis-check-aof prints about the error; nil if the file ends before an argument.
        let text: String?
        /// Whether redis-check-aof stops without a report.
        var isFatal = false
    }

    private let file: Bytes
    private let name: String
    private(set) var offset: Int
    /// The number of the current line, not counting comments. The count continues across the files of a multi-part AOF.
    private(set) var line: Int
    /// The position after the last complete command or comment that leaves no transaction open.
    private(set) var intactByteCount: Int
    /// Where the last line or argument began.
    private var start: Int
    private var isInsideTransaction = false

    init(_ file: Bytes, name: String, from offset: Int, line: Int) {
        (self.file, self.name, self.offset, self.line) = (file, name, offset, line)
        (intactByteCount, start) = (offset, offset)
    }

    /// Walks to the end of the file, or to the first timestamp that is later than `limit`.
    ///
    /// - Returns: whether there is such a timestamp.
    mutating func walk(until limit: Int64?) throws(Failure) -> Bool {
        while offset < file.count {
            if file[offset] == UInt8(ascii: "#") {
                if try skipComment(limit: limit) { return true }
            } else {
                try skipCommand()
            }
            if !isInsideTransaction { intactByteCount = offset }
        }
        if isInsideTransaction { throw failure("Reached EOF before reading EXEC for MULTI") }
        return false
    }

    /// Returns true, and does not skip the comment, if it is a timestamp that is later than `limit`.
    private mutating func skipComment(limit: Int64?) throws(Failure) -> Bool {
        let rest = file[offset..<file.count]
        let line = rest[0..<min(rest.firstIndex(of: UInt8(ascii: "\n")).map { $0 + 1 } ?? rest.count, rest.count)]
        guard line.count <= AOFScanner.longestComment else { throw Failure(text: "AOF \(name) format error") }
        if let limit, line.hasPrefix(AOFTimestamp.prefix) {
            let digits = line.array.dropFirst(AOFTimestamp.prefix.count).prefix { (48...57).contains($0) }
            guard let seconds = Array(digits).withBytes({ parseInteger($0) }) else {
                throw Failure(text: "Invalid timestamp annotation", isFatal: true)
            }
            if seconds > limit { return true }
        }
        offset += line.count
        return false
    }

    private mutating func skipCommand() throws(Failure) {
        guard file[offset] == UInt8(ascii: "*") else { throw Failure(text: "AOF \(name) format error") }
        let count = try readNumber("*")
        guard count > 0 else { throw Failure(text: "AOF \(name) format error") }
        for index in 0..<count {
            let word = try readArgument()
            if index == 0 { try noteTransaction(word) }
        }
    }

    private mutating func noteTransaction(_ command: Bytes) throws(Failure) {
        guard command.count <= 5 else { return }
        switch command.text.uppercased() {
        case "MULTI":
            guard !isInsideTransaction else { throw failure("Unexpected MULTI in AOF \(name)") }
            isInsideTransaction = true
        case "EXEC":
            guard isInsideTransaction else { throw failure("Unexpected EXEC in AOF \(name)") }
            isInsideTransaction = false
        default: break
        }
    }

    /// Reads a line of `mark` and a number.
    private mutating func readNumber(_ mark: Character) throws(Failure) -> Int {
        start = offset
        guard offset < file.count else { throw Failure(text: nil) }
        guard file[offset] == mark.asciiValue else {
            throw failure("Expected prefix '\(mark)', got: '\(Character(Unicode.Scalar(file[offset])))'")
        }
        var end = offset + 1
        while end < file.count, (48...57).contains(file[end]) { end += 1 }
        try checkLineEnd(at: end)
        let number = file[offset + 1..<end].withoutLeadingZeros
        offset = end + 2
        line += 1
        return Int(clamping: parseInteger(number) ?? (number.isEmpty ? 0 : .max))
    }

    private mutating func readArgument() throws(Failure) -> Bytes {
        let count = try readNumber("$")
        start = offset
        guard count <= file.count - offset - 2 else {
            let expected = count.addingReportingOverflow(2).partialValue
            throw failure("Expected to read \(expected) bytes, got \(file.count - offset) bytes")
        }
        try checkLineEnd(at: offset + count)
        defer { offset += count + 2 }
        line += 1
        return file[offset..<offset + count]
    }

    private func checkLineEnd(at end: Int) throws(Failure) {
        // After the end of the file, redis-check-aof reads zeros.
        let (first, second) = (end < file.count ? file[end] : 0, end + 1 < file.count ? file[end + 1] : 0)
        guard (first, second) != (0x0D, 0x0A) else { return }
        throw failure("Expected \\r\\n, got: \([first, second].hexText)")
    }

    private func failure(_ text: String) -> Failure {
        let position = String(start, radix: 16)
        return Failure(text: "0x" + String(repeating: " ", count: max(0, 16 - position.count)) + position + ": " + text)
    }
}

extension Bytes {
    fileprivate var withoutLeadingZeros: Bytes {
        var start = 0
        while start + 1 < count, self[start] == UInt8(ascii: "0") { start += 1 }
        return self[start..<count]
    }
}
