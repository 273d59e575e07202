// The content of `cluster-secret-file`, as an editor may have saved it.

/// The secret, and perhaps the previous one in a second line.
public struct SecretFile: Equatable, Sendable {
    /// The bytes that Apus 1.0 takes for a secret: a line with its spaces, and in the encoding of the file.
    public struct Spelling: Equatable, Sendable {
        public let secret: [UInt8]
        public let bytes: [UInt8]
    }

    /// The lines as UTF-8, without spaces and tabs at their ends.
    public private(set) var secrets: [[UInt8]] = []
    /// The spellings that differ from their secrets. A member with an older version knows only these.
    public private(set) var spellings: [Spelling] = []

    /// A comment that version 1.2 takes for the secret. A member with that version must be shown it, but it opens nothing.
    public private(set) var mistakenComment: [UInt8]?

    public init() {}

    /// Returns nil unless the file has one or two lines that are neither empty nor comments.
    public init?(_ file: [UInt8]) {
        let unmarked = file.starts(with: "\u{feff}".utf8) ? file.dropFirst(3) : file[...]
        let saved = unmarked.split { $0 == UInt8(ascii: "\n") || $0 == UInt8(ascii: "\r") }.map(Array.init)
        let lines = SavedText.lines(of: file, hasQuotes: false).map(SavedText.withoutOuterBlanks).filter { !$0.isEmpty }
        secrets = SavedText.secrets(in: lines)
        if lines.count <= 2, let first = lines.first, first != secrets.first || first.starts(with: "# ".utf8) {
            mistakenComment = first
        }
        if secrets.isEmpty, file.allSatisfy(" \t\r\n".utf8.contains) { secrets = saved }
        guard (1...2).contains(secrets.count) else { return nil }
        guard saved.count <= 2 else { return }
        // A blank line, or the rest of a line end in UTF-16, must not open the bus.
        let filled = saved.filter { !$0.allSatisfy(" \t\0".utf8.contains) }
        spellings = zip(lines, filled).filter { [secrets] in $0 != $1 && secrets.contains($0) }.map {
            Spelling(secret: $0, bytes: $1)
        }
    }
}

extension SavedText {
    /// Returns the lines of a file of secrets that are neither empty nor comments. If it has none, its secret begins with `#`.
    public static func secrets(in lines: [[UInt8]]) -> [[UInt8]] {
        let plain = lines.filter { !isComment($0) }
        return plain.isEmpty ? lines.filter { !$0.isEmpty } : plain
    }
}

extension Configuration {
    /// Returns a warning for each of these directives whose value is a secret in curly quotes.
    public func doubts(aboutSecrets directives: [Directive]) -> [String] {
        directives
            .filter { $0.traits.contains(.sensitive) && SavedText.hasCurlyQuotes(around: $0.syntax.shown(self)) }
            .map { "The value of '\($0.name)' \(SavedText.curlyQuotesText)." }
    }
}
