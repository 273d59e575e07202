// The regular expressions of one path.

internal import ApusExpressions
internal import ApusProtocol

struct Patterns {
    /// An invalid pattern has no expression, and matches nothing.
    private var known: [(source: [UInt8], use: FilterCondition.PatternUse, expression: RegularExpression?)] = []

    private static var greatestKnownCount: Int { 16 }
    /// The steps that compiling counts for.
    private static var compilingWork: Int { 2000 }

    mutating func matches(
        _ text: JSONNode,
        _ pattern: JSONNode,
        _ use: FilterCondition.PatternUse,
        work: inout Work
    ) throws(JSONError) -> Bool {
        try work.touch(byteCount: pattern.usedBytes)
        guard let expression = try expression(pattern.withString(\.array), use, work: &work) else { return false }
        // At worst, each byte of the text meets each instruction of the program.
        try work.spend(2 + text.usedBytes * (8 + expression.instructionCount) / 256)
        return text.withString(expression.matches)
    }

    private mutating func expression(
        _ source: [UInt8],
        _ use: FilterCondition.PatternUse,
        work: inout Work
    ) throws(JSONError) -> RegularExpression? {
        if let found = known.first(where: { $0.use == use && $0.source == source }) { return found.expression }
        // The memory limit of RE2 does not cover its parser, for which a class such as \pL takes 30 KB.
        guard source.count <= 4096 || work.dialect == .redis else {
            throw .text("ERR a regular expression has at most 4096 bytes")
        }
        let classCount = zip(source, source.dropFirst()).count { $0 == .backslash && $1 | 0x20 == UInt8(ascii: "p") }
        try work.spend(Self.compilingWork * (1 + classCount) + 4 * source.count)
        let text =
            switch use {
            case .operator where source.isEmpty, .search where source.isEmpty: Array("^".utf8)
            case .operator: source
            case .search: Self.translated(source)
            case .match: #"\A(?:"#.utf8 + Self.translated(source) + #")\z"#.utf8
            }
        let expression = try text.withBytes { text throws(JSONError) in try Self.compile(text, work.dialect) }
        try work.spend(expression.map { 4 * $0.instructionCount } ?? 50 * Self.compilingWork)
        if known.count == Self.greatestKnownCount { known.removeFirst() }
        known.append((source, use, expression))
        return expression
    }

    private static func compile(_ text: Bytes, _ dialect: PathDialect) throws(JSONError) -> RegularExpression? {
        let tooLarge = JSONError.text(
            "ERR the regular expression is too large: the limits are 1000 repetitions, and 1 MB when it is compiled"
        )
        guard dialect == .recorded || !hasHugeRepetition(text) else { throw tooLarge }
        do { return try RegularExpression.compiled(text, as: .text) } catch {
            guard !error.isTooLarge || dialect == .recorded else { throw tooLarge }
            return nil
        }
    }

    /// RE2 reads a count with ten digits or more as plain text.
    private static func hasHugeRepetition(_ text: Bytes) -> Bool {
        let parts = text.array.split(separator: UInt8(ascii: "{"), omittingEmptySubsequences: false)
        return zip(parts, parts.dropFirst()).contains { before, part in
            let counts = part.prefix { $0.isDecimalDigit || $0 == UInt8(ascii: ",") }
            return before.last != .backslash && counts.split(separator: UInt8(ascii: ",")).contains { $0.count > 9 }
        }
    }

    /// Converts an I-Regexp, whose dot matches no line end (RFC 9485, section 5.3).
    private static func translated(_ source: [UInt8]) -> [UInt8] {
        var (text, isEscaped, isInClass) = ([UInt8](), false, false)
        for byte in source {
            if byte == .dot, !isEscaped, !isInClass { text += #"[^\n\r]"#.utf8 } else { text.append(byte) }
            if !isEscaped, byte == .arrayStart || byte == .arrayEnd { isInClass = byte == .arrayStart }
            isEscaped = byte == .backslash && !isEscaped
        }
        return text
    }
}
