// Reads text files as editors save them, and finds what a person may have typed by mistake.

internal import ApusProtocol

/// The functions for the text of redis.conf, of the ACL file, and of files with a password or a secret.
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
            let code = UInt16(truncatingIfNeeded: space.value).hexText.uppercased()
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

    /// Returns the line without spaces and tabs at its ends.
    public static func withoutOuterBlanks(_ line: [UInt8]) -> [UInt8] {
        var rest = line.drop(while: isBlank)
        while rest.last.map(isBlank) == true { rest.removeLast() }
        return Array(rest)
    }

    /// Whether a password begins or ends with a curly quote, in UTF-8 or in Windows-1252.
    public static func hasCurlyQuotes(around secret: [UInt8]) -> Bool {
        let secret = withoutOuterBlanks(secret)
        guard let scalars = String(validating: secret, as: UTF8.self)?.unicodeScalars else {
            return [secret.first, secret.last].allSatisfy { (0x91...0x94).contains($0 ?? 0) }
        }
        return [scalars.first, scalars.last].contains { (0x2018...0x201F).contains($0?.value ?? 0) }
    }

    /// Completes "The password …" with something that may have got into it by mistake; nil if there is nothing.
    public static func likelyMistake(inSecret secret: [UInt8]) -> String? {
        if hasCurlyQuotes(around: secret) { return curlyQuotesText }
        let scalars = String(decoding: secret, as: UTF8.self).unicodeScalars
        for (verb, end) in [("ends", scalars.last), ("begins", scalars.first)] {
            guard let end, end.properties.isWhitespace || isUnusualSpace(end) else { continue }
            return "\(verb) with a space or a similar character, which counts as a part of it"
        }
        let isQuoted = secret.count > 2 && secret.first == secret.last && "\"'".utf8.contains(secret[0])
        return isQuoted ? "has quotes around it, which count as a part of it" : nil
    }

    public static let curlyQuotesText = "has curly quotes, which count as a part of it"

    /// Returns the name that differs least from `word`; nil if that is `word` itself, or all differ too much.
    public static func nearest(to word: String, among names: [String]) -> String? {
        guard word.utf8.count <= 100 else { return nil }
        let nearest = names.map { (name: $0, distance: distance(Array(word.utf8), Array($0.utf8))) }
            .min { $0.distance < $1.distance }
        return nearest.flatMap { (1...max(1, word.utf8.count / 3)).contains($0.distance) ? $0.name : nil }
    }

    /// Returns how many bytes must be inserted, removed, replaced or swapped with a neighbour to get `b` from `a`.
    private static func distance(_ a: [UInt8], _ b: [UInt8]) -> Int {
        var rows = [Array(0...b.count)]
        for i in a.indices {
            var row = [i + 1]
            for j in b.indices {
                var least = min(rows[i][j + 1] + 1, row[j] + 1, rows[i][j] + (a[i] == b[j] ? 0 : 1))
                if i > 0, j > 0, a[i] == b[j - 1], a[i - 1] == b[j] { least = min(least, rows[i - 1][j - 1] + 1) }
                row.append(least)
            }
            rows.append(row)
        }
        return rows[a.count][b.count]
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
