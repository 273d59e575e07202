// ARGREP, which finds the values of an array that match texts or patterns.

internal import ApusCommands
internal import ApusExpressions
internal import ApusKeyspace
internal import ApusProtocol

extension ArrayCommands {
    static let grep = Command(
        "argrep",
        "Returns the indexes in a range of an array whose values match texts or patterns.",
        arity: .atLeast(6),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: .readonly,
        group: .array,
        since: "8.8.0",
        complexity: "O(N*M) for N values in the range and M predicates",
        syntax: """
            <key:key> <start> <end>
            predicate(exact{exact="EXACT" <string>} | match{match="MATCH" <string>} | glob{glob="GLOB" <pattern>}
            | re{re="RE" <pattern>})... [options(AND | OR | LIMIT <limit:integer> | WITHVALUES | NOCASE)...]
            """
    ) { call throws(CommandError) in
        let (range, request) = (IndexRange(try bound(call, 2), try bound(call, 3)), try GrepRequest(call))
        let predicates: [Predicate]
        do throws(RegularExpression.Failure) {
            predicates = try request.predicates.map { (kind, text) throws(RegularExpression.Failure) in
                try Predicate(kind, text, ignoringCase: request.ignoresCase)
            }
        } catch {
            return Array(error.text.utf8).withBytes { call.reply.error("ERR ", quoting: $0) }
        }
        guard let array = try call.array() else { return call.reply.array(0) }
        let workPerValue = predicates.reduce(0) { $0 + $1.work } * (1 + array.usedBytes / array.count / 128)
        try call.prepareToVisit(min(range.count, array.count) * workPerValue / 4)
        let opening = call.reply.openArray()
        var count = 0
        array.visit(range) { index, value in
            guard
                request.needsAll
                    ? predicates.allSatisfy({ $0.matches(value) }) : predicates.contains(where: { $0.matches(value) })
            else { return true }
            if request.hasValues { call.reply.pair(index, value) } else { call.reply.unsigned(index) }
            count += 1
            return count < request.limit
        }
        call.reply.closeArray(opening, count: count)
    }

    private static func bound(_ call: Call, _ argument: Int) throws(CommandError) -> UInt64 {
        if call.arguments[argument].isWord("-") { return 0 }
        return call.arguments[argument].isWord("+") ? IndexRange.greatestIndex : try call.index(argument)
    }
}

/// The predicates and options of a call, which may come in any order.
private struct GrepRequest {
    private(set) var predicates: [(Predicate.Kind, Bytes)] = []
    private(set) var needsAll = false
    private(set) var limit = Int.max
    private(set) var hasValues = false
    private(set) var ignoresCase = false

    init(_ call: Call) throws(CommandError) {
        var options = OptionReader(call, from: 4)
        while let word = options.next {
            if let kind = Predicate.Kind.allCases.first(where: { word.isWord($0.rawValue) }) {
                options.skip()
                let operand = try options.word(orThrow: .syntax)
                guard predicates.count < 250 else { throw .text("ERR too many predicates, maximum is 250") }
                guard kind != .re || operand.count <= 2048 else {
                    throw .text("ERR regular expression is too long, maximum is 2048 bytes")
                }
                predicates.append((kind, operand))
            } else if options.take(beforeValue: "LIMIT") {
                limit = try call.limit(options.index)
                options.skip()
            } else if options.take("AND") {
                needsAll = true
            } else if options.take("OR") {
                needsAll = false
            } else if options.take("WITHVALUES") {
                hasValues = true
            } else if options.take("NOCASE") {
                ignoresCase = true
            } else {
                throw .syntax
            }
        }
        guard !predicates.isEmpty else { throw .syntax }
    }
}

private struct Predicate {
    enum Kind: String, CaseIterable {
        case exact, match, glob, re
    }

    private let kind: Kind
    private let text: Bytes
    private let ignoresCase: Bool
    private let expression: RegularExpression?

    init(_ kind: Kind, _ text: Bytes, ignoringCase: Bool) throws(RegularExpression.Failure) {
        (self.kind, self.text, ignoresCase) = (kind, text, ignoringCase)
        expression =
            kind == .re ? try RegularExpression.compiled(text, as: ignoringCase ? .bytesIgnoringCase : .bytes) : nil
    }

    /// The cost of testing a short value, relative to a comparison.
    var work: Int { kind == .re ? 16 : 1 }

    func matches(_ value: Bytes) -> Bool {
        switch kind {
        case .exact: value.count == text.count && isAtStart(of: value)
        case .match where !ignoresCase: value.contains(text)
        case .match:
            value.count >= text.count
                && (0...value.count - text.count).contains { isAtStart(of: value[$0..<value.count]) }
        case .glob: globMatches(text, value, ignoringCase: ignoresCase)
        case .re: expression?.matches(value) == true
        }
    }

    /// The value must be at least as long as the text.
    private func isAtStart(of value: Bytes) -> Bool {
        guard ignoresCase else { return value[0..<text.count].order(text) == 0 }
        return (0..<text.count).allSatisfy { folded(value[$0]) == folded(text[$0]) }
    }
}
