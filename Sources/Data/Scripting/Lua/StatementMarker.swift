// Marks the calls of commands whose results a script drops, so that it need not wait for them. Line numbers stay the same.
//
//     redis.call('DEL', key)  ->  __dropping(redis.call)('DEL', key)
//     rcall('DEL', key)       ->  __dropping(rcall)('DEL', key)         after `local rcall = redis.call`
//
// A name can stand for another function by then, so `Sandbox` checks the callee when it runs.

internal import ApusProtocol

struct StatementMarker {
    /// A statement that begins with a call whose arguments are still open.
    private struct OpenCall {
        let callee: Range<Int>
        let depth: Int
    }

    /// An expression or a name follows these keywords, and a statement follows all others.
    private static let operators = Lexer.Words("and elseif for function goto if in local not or return until while")

    private var lexer: Lexer
    private var previous = Lexer.Token.none
    /// The number of open brackets.
    private var depth = 0
    /// The depth at the start of each open block.
    private var blocks: [Int] = []
    /// The names before the `=` of the present statement.
    private var targets: [[UInt8]] = []
    private var isBeforeValues = false
    /// The variables that may stand for `redis.call` or `redis.pcall`.
    private var aliases: Set<[UInt8]> = []
    private var openCalls: [OpenCall] = []
    private var callees: [Range<Int>] = []

    static func mark(_ source: Bytes) -> [UInt8] {
        var marker = StatementMarker(lexer: Lexer(source))
        while marker.readToken() {}
        var (output, offset): ([UInt8], Int) = ([], 0)
        for callee in marker.callees.sorted(by: { $0.lowerBound < $1.lowerBound }) {
            output.append(source[offset..<callee.lowerBound])
            output += "__dropping(".utf8
            output.append(source[callee])
            output += ")".utf8
            offset = callee.upperBound
        }
        output.append(source[offset..<source.count])
        return output
    }

    private init(lexer: Lexer) { self.lexer = lexer }

    /// Whether a name that follows begins a statement. In Lua, no name continues a complete expression.
    private var isAtStatement: Bool {
        guard depth == blocks.last ?? 0 else { return false }
        switch previous {
        case .none, .number, .string: return true
        case .name(let name): return !Self.operators.contains(name)
        case .symbol(let symbol): return symbol.is("...") || ")]};".utf8.contains(symbol[0])
        }
    }

    /// Returns false at the end of the source.
    private mutating func readToken() -> Bool {
        _ = lexer.skipSpace()
        let (start, token) = (lexer.offset, lexer.next())
        switch token {
        case .none: return false
        case .name(let name): read(name: name, from: start)
        case .symbol(let symbol): read(symbol: symbol)
        case .number, .string: break
        }
        previous = token
        return true
    }

    private mutating func read(name: Bytes, from start: Int) {
        let beginsStatement = isAtStatement
        if beginsStatement { (targets, isBeforeValues) = ([], true) }
        if name.is("function") || name.is("do") || name.is("if") {
            blocks.append(depth)
        } else if name.is("end") {
            _ = blocks.popLast()
        } else if let ahead = lexerAfterCallee(name) {
            if !ahead.peek().is("(") {
                if !isBeforeValues { aliases.formUnion(exchange(&targets, with: [])) }
            } else if beginsStatement {
                openCalls.append(OpenCall(callee: start..<ahead.offset, depth: depth))
            }
        } else if isBeforeValues, lexer.peek().is(",") || lexer.peek().is("=") {
            targets.append(name.array)
        }
    }

    private mutating func read(symbol: Bytes) {
        if !symbol.is(",") { isBeforeValues = false }
        switch symbol[0] {
        case "(", "[", "{": depth += 1
        case ")", "]", "}":
            depth -= 1
            guard openCalls.last?.depth == depth, let call = openCalls.popLast() else { return }
            if !lexer.continuesPrefixExpression { callees.append(call.callee) }
        default: break
        }
    }

    /// Returns nil unless `name` is or begins the name of a function that runs commands.
    private func lexerAfterCallee(_ name: Bytes) -> Lexer? {
        guard name.is("redis") || name.is("server") else { return aliases.contains(name.array) ? lexer : nil }
        var ahead = lexer
        guard ahead.nextAfterSpace().is("."), case .name(let field) = ahead.nextAfterSpace() else { return nil }
        return field.is("call") || field.is("pcall") ? ahead : nil
    }
}
