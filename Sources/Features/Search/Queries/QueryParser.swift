// Parses the text of a query. Its functions return nil for a part that consists only of stop words.
//
// From dialect 2 on, a space binds more tightly than `|`, and `-`, `~` and `@field:` apply to one part. In dialect 1,
// only plain words bind more tightly than `|`. `-` and `~` apply to all that follows, and `@field:` to a whole union.

internal import ApusProtocol
internal import ApusScatterGather

struct QueryParser {
    var cursor: TextCursor
    let schema: Schema
    let options: QueryOptions
    var vectorClauses: [VectorClause] = []
    var shapePointCount = 0
    /// The TEXT fields of the words at the cursor.
    var fields: FieldMask

    private static let partLimit = 10_000

    var isOldDialect: Bool { options.settings.dialect == 1 }

    static func parse(_ text: [UInt8], _ schema: Schema, _ options: QueryOptions) throws -> Query {
        let cursor = try TextCursor(text, parameters: options.parameters, partLimit: partLimit)
        var parser = QueryParser(cursor: cursor, schema: schema, options: options, fields: options.fields)
        parser.skipFiller()
        guard !parser.cursor.isAtEnd else { return Query(root: .nothing) }
        let root = try parser.takeStar() ? .everything : try parser.expression() ?? .nothing
        if !parser.isOldDialect, parser.cursor.take("=>") { try parser.nearest() }
        parser.skipFiller()
        guard parser.cursor.isAtEnd else { throw parser.cursor.syntaxError }
        if let name = parser.vectorClauses.compactMap(\.name).first(where: { schema.number(ofField: $0) != nil }) {
            throw SearchError("Property `\(name.shown)` already exists in schema")
        }
        return Query(root: root, vectorClauses: parser.vectorClauses)
    }

    /// Skips spaces, and the punctuation that has no meaning.
    private mutating func skipFiller() {
        while !cursor.isAtEnd, !cursor[0].isInWord, !cursor.has("=>"), !isAtPhrase {
            switch cursor.next {
            case "(", ")", "|", "-", "~", "@", "*", "%", "$", "\\", "{", "}", "[", "]", ":", ";", "\"": return
            default: cursor.offset += 1
            }
        }
    }

    /// An apostrophe after a letter is no quote.
    private var isAtPhrase: Bool {
        cursor.next == "\"" || cursor.next == "'" && !isOldDialect && !cursor[-1].isInWord && cursor.closingQuote != nil
    }

    /// Takes a star that stands alone.
    private mutating func takeStar() throws -> Bool {
        var ahead = cursor
        guard ahead.take("*") else { return false }
        ahead.skipSpaces()
        guard ahead.isAtEnd || ahead.next == ")" || ahead.has("=>") else { return false }
        cursor = ahead
        return true
    }

    private mutating func isAtPart() -> Bool {
        skipFiller()
        return !cursor.isAtEnd && cursor.next != ")" && cursor.next != "|" && !cursor.has("=>")
    }

    // MARK: Combinations

    mutating func expression() throws -> Condition? {
        try isOldDialect ? sequence { try $0.union { try $0.part() } } : union { try $0.sequence { try $0.part() } }
    }

    mutating func union(of read: (inout Self) throws -> Condition?) throws -> Condition? {
        var parts: [Condition] = []
        repeat {
            if let part = try read(&self) { parts.append(part) }
            skipFiller()
        } while cursor.take("|")
        return parts.count > 1 ? .any(parts) : parts.first
    }

    private mutating func sequence(
        while continues: (Self) -> Bool = { _ in true },
        of read: (inout Self) throws -> Condition?
    ) throws -> Condition? {
        var parts: [Condition] = []
        repeat {
            if let part = try read(&self) { parts.append(part) }
        } while isAtPart() && continues(self)
        return parts.count > 1 ? .all(parts, options.proximity) : parts.first
    }

    /// Reads one part with its attributes.
    mutating func part() throws -> Condition? {
        guard isAtPart() else { throw cursor.syntaxError }
        try cursor.descend()
        defer { cursor.ascend() }
        if cursor.take("-") { return try operand().map(Condition.not) }
        if cursor.take("~") { return try operand().map(Condition.optional) }
        guard isOldDialect, isAtPlainWord else { return try attributed(try primary()) }
        return try attributed(try sequence(while: \.isAtPlainWord) { try $0.primary() })
    }

    private mutating func operand() throws -> Condition? {
        try cursor.countPart()
        guard isOldDialect else { return try part() }
        return try sequence(while: { !["-", "~", "\""].contains($0.cursor.next) }) { try $0.union { try $0.part() } }
    }

    private var isAtPlainWord: Bool { cursor.byteAfterWord.map { $0 != UInt8(ascii: "*") } ?? false }

    private mutating func primary() throws -> Condition? {
        try cursor.countPart()
        if cursor.take("(") {
            let inner = try !isOldDialect && takeStar() ? .everything : try expression()
            try cursor.expect(")")
            return inner
        }
        if cursor.take("@") { return try fieldCondition() }
        if isAtPhrase { return try phrase(try cursor.quoted(keepsBackslashes: true)) }
        if cursor.next == "%" { return try fuzzyWord() }
        if !isOldDialect, cursor.take("ismissing(") { return try missingField() }
        if let wildcard = try takeWildcard() { return words(like: Pattern([Term.word], wildcard: wildcard.lowered)) }
        let isOpenBefore = cursor.take("*")
        let word = try wordOrParameter().lowered
        let isOpenAfter = cursor.next == "*"
        guard isOpenBefore || isOpenAfter else { return try plain(word) }
        if isOpenAfter { cursor.offset += 1 }
        guard word.count >= options.settings.shortestPrefix else { return .nothing }
        return words(like: Pattern([Term.word], word, isOpenBefore: isOpenBefore, isOpenAfter: isOpenAfter))
    }

    // MARK: Words

    mutating func takeWildcard() throws -> [UInt8]? {
        guard !isOldDialect, cursor.has("w'") else { return nil }
        cursor.offset += 1
        guard cursor.closingQuote != nil else {
            cursor.offset -= 1
            return nil
        }
        guard cursor[1] == UInt8(ascii: "$") else { return try cursor.quoted(keepsBackslashes: true) }
        cursor.offset += 2
        let value = try cursor.parameter()
        try cursor.expect("'")
        return value
    }

    private mutating func wordOrParameter() throws -> [UInt8] {
        if !isOldDialect, cursor.take("$") { return try cursor.parameter() }
        let word = cursor.word()
        guard !word.isEmpty else { throw cursor.syntaxError }
        return word
    }

    private func words(like pattern: Pattern) -> Condition {
        .terms(Terms(patterns: [(pattern, fields)], areWords: true))
    }

    private mutating func fuzzyWord() throws -> Condition {
        var distance = 0
        while distance < 3, cursor.take("%") { distance += 1 }
        cursor.skipSpaces()
        let word = try wordOrParameter().lowered
        for _ in 0..<distance { try cursor.expect("%") }
        guard word.count <= 400 else { throw cursor.failure("a fuzzy word has at most 400 bytes") }
        return words(like: Pattern([Term.word], near: word, distance: distance))
    }

    /// A word matches itself, its synonyms, and the words with the same stem or sound.
    private mutating func plain(_ word: [UInt8]) throws -> Condition? {
        guard !word.isEmpty else { return try emptyText() }
        if options.language.usesPairs, word.withBytes(\.characters).contains(where: \.isIdeograph) {
            return try run(word)
        }
        guard !options.usesStopWords || !schema.isStopWord(word[...]) else { return nil }
        var terms = Terms(exact: [([Term.word] + word, fields)], areWords: true)
        guard !options.isVerbatim else { return .terms(terms) }
        let stemmed = fields & schema.stemmedFields
        if stemmed != 0, let stem = word.withBytes({ Stemmer.stem(of: $0, in: options.language) }) {
            terms.exact.append(([Term.stem] + stem, stemmed))
            if stem != word { terms.exact.append(([Term.word] + stem, stemmed)) }
        }
        if fields & schema.phoneticFields != 0, let code = word.withBytes(Metaphone.code) {
            terms.exact.append(([Term.sound] + code, fields & schema.phoneticFields))
        }
        for other in schema.synonyms(of: word) {
            try cursor.countPart()
            terms.exact.append(([Term.word] + other, fields))
        }
        return .terms(terms)
    }

    mutating func phrase(_ text: [UInt8]) throws -> Condition? {
        guard !text.isEmpty else { return try emptyText() }
        var parts: [Condition] = []
        for word in Tokenizer.words(of: text, in: options.language) where !schema.isStopWord(word[...]) {
            parts.append(try exactly(word))
        }
        return parts.count > 1 ? .all(parts, .phrase) : parts.first
    }

    /// Matches a word of the tokenizer, without stems and synonyms.
    mutating func exactly(_ word: [UInt8]) throws -> Condition {
        try cursor.countPart()
        let characters = options.language.usesPairs ? word.withBytes(\.characters) : []
        // The index has one ideograph alone only where it has no neighbour.
        return characters.count == 1 && characters[0].isIdeograph
            ? words(like: Pattern([Term.word], word, isOpenBefore: true, isOpenAfter: true))
            : .terms(Terms(exact: [([Term.word] + word, fields)], areWords: true))
    }

    private func emptyText() throws -> Condition {
        let numbers = schema.fields.indices.filter {
            schema.masks[$0] & fields != 0 && schema.fields[$0].options.contains(.indexEmpty)
        }
        guard !numbers.isEmpty else { throw Self.emptyIsNotIndexed }
        return .terms(Terms(exact: numbers.map { (Term.empty($0), .max) }, areWords: false))
    }

    static let emptyIsNotIndexed = SearchError(
        "Use `INDEXEMPTY` in field creation in order to index and query for empty strings"
    )

    // MARK: Attributes

    private mutating func attributed(_ condition: Condition?) throws -> Condition? {
        var (condition, weight) = (condition, Double?.none)
        for (name, value) in try attributes() {
            switch (name, condition) {
            case ("WEIGHT", _):
                guard let number = value.number, number >= 0, number.isFinite else {
                    throw cursor.failure("invalid weight")
                }
                weight = number
            case ("SLOP", .all(let parts, let former)):
                let slop = try value.integer(for: "$slop", in: -1...Int(Int32.max))
                condition = .all(parts, Proximity(slop: slop < 0 ? nil : slop, isOrdered: former?.isOrdered ?? false))
            case ("INORDER", .all(let parts, let former)):
                condition = .all(parts, Proximity(slop: former?.slop, isOrdered: value.isWord("TRUE")))
            case ("SLOP", _), ("INORDER", _): break  // One word is always near to itself.
            case ("PHONETIC", _): condition = try applying(phonetic: value, to: condition)
            case (_, .vectors(let vectorClause)): try vectorClauses[vectorClause].set(name, to: value)
            default: throw SearchError.unsupported("The attribute $\(name.lowercased())")
            }
        }
        return condition.map { inner in weight.map { .weighted(inner, $0) } ?? inner }
    }

    /// Reads `=> { $name: value; … }` if it follows. The names are in capitals.
    mutating func attributes() throws -> [(name: String, value: [UInt8])] {
        var ahead = cursor
        guard ahead.take("=>"), ahead.take("{") else { return [] }
        cursor = ahead
        var attributes: [(String, [UInt8])] = []
        while !cursor.take("}") {
            try cursor.countPart()
            try cursor.expect("$")
            let name = cursor.word().keyword
            try cursor.expect(":")
            attributes.append((name, try value()))
            if !cursor.take(";"), cursor.next != "}" { throw cursor.syntaxError }
        }
        return attributes
    }

    /// Reads a parameter, a number or a name.
    mutating func value() throws -> [UInt8] {
        if !isOldDialect, cursor.take("$") { return try cursor.parameter() }
        cursor.skipSpaces()
        let word = cursor.read { $0.isInWord || [".", "+", "-"].contains(Unicode.Scalar($0)) }
        guard !word.isEmpty else { throw cursor.syntaxError }
        return word
    }
}
