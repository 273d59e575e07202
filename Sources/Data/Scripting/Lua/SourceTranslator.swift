// Rewrites Lua 5.1 source text, so that LuaJIT runs it as Redis does. Line numbers stay the same.
//
//     "a\.b"                ->  "a.b"                        Lua 5.1 ignores the backslash of unknown escapes.
//     1LL, 0b11             ->  1LL_, 0b11_                  Syntax errors. LuaJIT would read these numbers.
//     1e3..'ms'             ->  1e3 ..'ms'                   LuaJIT would read the points as a part of the number.
//     return redis.call(…)  ->  return nil or redis.call(…)  After a tail call, an error would have no line number.
//     return unpack(…)      ->  return __results(unpack(…))  The same, for functions with any number of results.
//     {...}                 ->  (__list(...))                The length must include arguments that are nil.
//     function(...) … arg   ->  local arg = __arg(...)       LuaJIT has no table `arg`.
//
// `Sandbox` defines the inserted functions.

internal import ApusProtocol

struct SourceTranslator {
    /// A block that is open.
    private struct Block {
        var isFunction = false
        /// The offset in the output at which the body of a function with `...` begins.
        var variadicBody: Int?
        var usesArg = false
        var usesDots = false
    }

    /// The expression after a `return`, while it consists of names, fields and calls.
    private struct Chain {
        let start: Int
        let depth: Int
        var end = 0
        var hasTokens = false
        /// Whether the name before the last call is that of a built-in function.
        var callsBuiltIn = false
        var endsWithCall = false
        var isInLibrary = false
    }

    private var lexer: Lexer
    /// Begins with a space, because LuaJIT would skip a first line that begins with `#`.
    private var output = [UInt8(ascii: " ")]
    private var insertions: [(offset: Int, text: StaticString)] = []
    private var blocks: [Block] = []
    private var chains: [Chain] = []
    /// The number of open brackets.
    private var depth = 0
    private var isInParameters = false
    /// The names of built-in functions that the script has given to its own functions or parameters.
    private var ownNames: Set<[UInt8]> = []
    private var previous = Lexer.Token.none
    private var isFirstOnLine = false

    /// Calls that often fail, and have exactly one result. `nil or` would drop further results.
    private static let quickCalls: [StaticString] = [
        " redis.call(", " server.call(", " cjson.encode(", " cjson.decode(",
    ]
    private static let libraries = Lexer.Words("bit cjson cmsgpack coroutine math redis server string struct table")
    private static let globals = Lexer.Words(
        "assert error getmetatable ipairs load loadstring next pairs rawequal rawget rawset select setmetatable tonumber "
            + "tostring type unpack"
    )
    private static let methods = Lexer.Words("byte find format gmatch gsub len lower match rep reverse sub upper")

    static func translate(_ source: Bytes) -> [UInt8] {
        var translator = SourceTranslator(lexer: Lexer(source))
        translator.output.reserveCapacity(source.count + 32)
        while translator.translateToken() {}
        return translator.outputWithInsertions
    }

    private init(lexer: Lexer) { self.lexer = lexer }

    private var outputWithInsertions: [UInt8] {
        guard !insertions.isEmpty else { return output }
        var (result, offset): ([UInt8], Int) = ([], 0)
        for insertion in insertions.sorted(by: { $0.offset < $1.offset }) {
            result += output[offset..<insertion.offset]
            result += insertion.text.description.utf8
            offset = insertion.offset
        }
        return result + output[offset...]
    }

    /// Returns false at the end of the source.
    private mutating func translateToken() -> Bool {
        let space = lexer.skipSpace()
        output.append(space)
        isFirstOnLine = (0..<space.count).contains { space[$0].isLineEnd }
        let token = lexer.next()
        if let chain = chains.last, chain.depth == depth, !extend(chain, by: token) { endChain() }
        switch token {
        case .none: return false
        case .string(let text): copyString(text)
        case .number(let text): copyNumber(text)
        case .name(let text): translateName(text)
        case .symbol(let text): translateSymbol(text)
        }
        if chains.last?.depth == depth { chains[chains.count - 1].end = output.count }
        previous = token
        return true
    }

    // MARK: Tokens

    private mutating func copyString(_ text: Bytes) {
        guard text[0] != UInt8(ascii: "[") else { return output.append(text) }
        var offset = 0
        while let backslash = text.firstOffset(of: "\\", from: offset), backslash + 1 < text.count {
            let escaped = text[backslash + 1]
            let isKnown = escaped.isDigit || "abfnrtv\\\"'\n\r".utf8.contains(escaped)
            output.append(text[offset..<backslash + (isKnown ? 2 : 0)])
            offset = backslash + (isKnown ? 2 : 1)
        }
        output.append(text[offset..<text.count])
    }

    private mutating func copyNumber(_ text: Bytes) {
        output.append(text)
        let isBinary = text.has("0b", at: 0) || text.has("0B", at: 0)
        if isBinary || "lui".utf8.contains(text[text.count - 1] | 0x20) { output.append(UInt8(ascii: "_")) }
        if lexer.continues(with: ".") { output.append(UInt8(ascii: " ")) }
    }

    private mutating func translateName(_ name: Bytes) {
        output.append(name)
        if name.is("function") {
            blocks.append(Block(isFunction: true))
            isInParameters = true
        } else if isInParameters {
            if Self.globals.contains(name) || Self.methods.contains(name) { ownNames.insert(name.array) }
        } else if name.is("do") || name.is("if") {
            blocks.append(Block())
        } else if name.is("end"), let block = blocks.popLast(), let body = block.variadicBody, block.usesArg {
            insertions.append((body, block.usesDots ? " local arg;" : " local arg = __arg(...);"))
        } else if name.is("arg"), !previous.is("."), !previous.is(":") {
            // Lua allows no more than 200 levels.
            let owner = blocks.suffix(200).lastIndex { $0.variadicBody != nil }
            if let owner { blocks[owner].usesArg = true }
        } else if name.is("return"), Self.quickCalls.contains(where: lexer.continues(with:)) {
            output += " nil or".utf8
        } else if name.is("return") {
            chains.append(Chain(start: output.count, depth: depth))
        }
    }

    private mutating func translateSymbol(_ symbol: Bytes) {
        // Lua refuses the parenthesis of a call at the beginning of a line.
        if symbol.is("{"), !isFirstOnLine || previous.is("=") || previous.is("(") || previous.is(","),
            lexer.skipListOfArguments()
        {
            noteDots()
            return output += "(__list(...))".utf8
        }
        output.append(symbol)
        switch symbol[0] {
        case "(", "[", "{": depth += 1
        case ")", "]", "}":
            depth -= 1
            if exchange(&isInParameters, with: false), previous.is("..."), !blocks.isEmpty {
                blocks[blocks.count - 1].variadicBody = output.count
            }
        default: if symbol.is("..."), !isInParameters { noteDots() }
        }
    }

    private mutating func noteDots() {
        if let index = blocks.suffix(200).lastIndex(where: \.isFunction) { blocks[index].usesDots = true }
    }

    // MARK: Tail calls

    /// Returns false if `token` is not a part of the innermost chain.
    private mutating func extend(_ chain: Chain, by token: Lexer.Token) -> Bool {
        var chain = chain
        switch token {
        case .name(let name) where !chain.hasTokens:
            guard !name.is("end"), !name.is("else"), !name.is("elseif"), !name.is("until") else { return false }
            (chain.callsBuiltIn, chain.isInLibrary) = (Self.globals.contains(name), Self.libraries.contains(name))
        case .name(let name) where previous.is(".") || previous.is(":"):
            let isInLibrary = exchange(&chain.isInLibrary, with: false)
            chain.callsBuiltIn = previous.is(":") ? Self.methods.contains(name) : isInLibrary
        case _ where token.is(".") || token.is(":") || token.is("["):
            (chain.endsWithCall, chain.callsBuiltIn) = (false, false)
        case .string: chain.endsWithCall = chain.hasTokens
        case _ where token.is("(") || token.is("{"): chain.endsWithCall = chain.hasTokens
        default: return false
        }
        // The script's own functions keep their tail calls, which may recurse without end.
        if case .name(let name) = token, chain.callsBuiltIn, !previous.is("."), ownNames.contains(name.array) {
            chain.callsBuiltIn = false
        }
        chain.hasTokens = true
        chains[chains.count - 1] = chain
        return true
    }

    private mutating func endChain() {
        let chain = chains.removeLast()
        if chain.endsWithCall, chain.callsBuiltIn { insertions += [(chain.start, " __results("), (chain.end, ")")] }
    }
}
