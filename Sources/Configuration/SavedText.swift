// Reads text files as editors save them, and finds what a person may have typed by mistake.

/// The functions for the text of redis.conf and of the ACL file.
public enum SavedText {
    private static let byteOrderMark: [UInt8] = [0xEF, 0xBB, 0xBF]
    private static let (lineFeed, carriageReturn) = (UInt8(ascii: "\n"), UInt8(ascii: "\r"))

    /// Returns the lines of a file, without byte order marks and line ends. UTF-16 is converted to UTF-8. Other bytes
    /// stay as they are, because a password may have any encoding.
    ///
    /// A line ends with LF, CR LF or CR.
    ///
    /// - Parameter hasQuotes: whether the format has quoted values. In a file with LF, such a value may contain CR.
    public static func lines(of file: [UInt8], hasQuotes: Bool) -> [[UInt8]] {
        let pieces = (fromUTF16(file) ?? file).split(separator: lineFeed, omittingEmptySubsequences: false)
        return pieces.flatMap { piece -> [[UInt8]] in
            // Files that were joined have a mark in the middle.
            var piece = piece.starts(with: byteOrderMark) ? piece.dropFirst(byteOrderMark.count) : piece
            while piece.last == carriageReturn { piece.removeLast() }
            let lines = piece.split(separator: carriageReturn, omittingEmptySubsequences: false).map(Array.init)
            let isQuoted =
                hasQuotes && pieces.count > 1 && lines.count > 1 && !isComment(lines[0])
                && splitArguments(lines[0]) == nil
            return isQuoted ? [Array(piece)] : lines
        }
    }

    /// Whether a line is empty, or has only a comment.
    public static func isComment(_ line: [UInt8]) -> Bool {
        line.first { !isBlank($0) }.map { $0 == UInt8(ascii: "#") } ?? true
    }

    /// Describes the first thing in a line that looks like syntax but is not; nil if there is none. The description
    /// contains nothing of the line, which may have a password.
    public static func likelyMistake(in line: [UInt8]) -> String? {
        let scalars = String(decoding: line, as: UTF8.self).unicodeScalars
        if let space = scalars.first(where: isUnusualSpace) {
            let digits = String(space.value, radix: 16, uppercase: true)
            let code = String(repeating: "0", count: 4 - digits.count) + digits
            return "The line has a no-break space or a similar character (U+\(code)), which does not separate words."
        }
        if scalars.contains(where: { (0x2018...0x201F).contains($0.value) }) {
            return "The line has curly quotes, which count as a part of the value. Use straight quotes."
        }
        return nil
    }

    /// Like `likelyMistake`, for a line that was refused. In other lines, a word may well begin with `#`.
    public static func likelyCauseOfRefusal(_ line: [UInt8]) -> String? {
        // A password's hash in an ACL rule is the only word that begins with `#`.
        let hasComment = line.split(whereSeparator: isBlank).contains { $0.first == UInt8(ascii: "#") && $0.count < 64 }
        return hasComment ? "A comment must have a line of its own." : likelyMistake(in: line)
    }

    private static func isBlank(_ byte: UInt8) -> Bool { byte == UInt8(ascii: " ") || byte == UInt8(ascii: "\t") }

    private static func isUnusualSpace(_ scalar: Unicode.Scalar) -> Bool {
        (0x2000...0x200B).contains(scalar.value) || [0xA0, 0x202F, 0x3000, 0xFEFF].contains(scalar.value)
    }

    /// Returns nil unless the file begins with the mark of UTF-16, or with an ASCII character in this encoding.
    private static func fromUTF16(_ file: [UInt8]) -> [UInt8]? {
        guard file.count >= 2 else { return nil }
        let isLittleEndian: Bool
        switch (file[0], file[1]) {
        case (0xFF, 0xFE), (1..<0x80, 0): isLittleEndian = true
        case (0xFE, 0xFF), (0, 1..<0x80): isLittleEndian = false
        default: return nil
        }
        let units = stride(from: 0, to: file.count - 1, by: 2).map { index in
            let unit = UInt16(file[index]) << 8 | UInt16(file[index + 1])
            return isLittleEndian ? unit.byteSwapped : unit
        }
        return Array(String(decoding: units, as: UTF16.self).utf8)
    }
}
