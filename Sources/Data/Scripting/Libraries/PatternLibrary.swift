// The functions of Lua's library `string` that take patterns.

internal import ApusProtocol
internal import CApusLua

enum PatternLibrary {
    static func push(on machine: LuaMachine) {
        let iterator = machine.register(nextMatch)
        let iterate: LuaMachine.Function = { _, stack throws(LuaError) in try pushIterator(iterator, on: stack) }
        machine.pushLibrary(["find": find, "match": match, "gsub": replace, "gmatch": iterate])
    }

    private static func find(_ machine: LuaMachine, _ stack: LuaStack) throws(LuaError) -> Int {
        let (text, pattern, start) = try searchArguments(stack)
        var matcher = PatternMatcher(pattern, in: text, machine)
        let isPlain = stack.isTrue(at: 4) || !hasSpecialCharacters(pattern.beforeZero)
        let match = isPlain ? firstRange(of: pattern, in: text, from: start) : try matcher.firstMatch(from: start)
        guard let match else { return noMatch(stack) }
        stack.push(match.lowerBound + 1)
        stack.push(match.upperBound)
        return matcher.hasCaptures ? 2 + (try matcher.pushCaptures(of: match, on: stack)) : 2
    }

    private static func match(_ machine: LuaMachine, _ stack: LuaStack) throws(LuaError) -> Int {
        let (text, pattern, start) = try searchArguments(stack)
        var matcher = PatternMatcher(pattern, in: text, machine)
        guard let match = try matcher.firstMatch(from: start) else { return noMatch(stack) }
        return try matcher.pushCaptures(of: match, on: stack)
    }

    private static func searchArguments(_ stack: LuaStack) throws(LuaError) -> (Bytes, pattern: Bytes, start: Int) {
        let (text, pattern) = (try stack.stringArgument(1), try stack.stringArgument(2))
        let position = try stack.integerArgument(3, or: 1)
        return (text, pattern, min(text.count, max(0, position < 0 ? text.count + position : position - 1)))
    }

    private static func noMatch(_ stack: LuaStack) -> Int {
        stack.pushNil()
        return 1
    }

    private static func hasSpecialCharacters(_ pattern: Bytes) -> Bool {
        (0..<pattern.count).contains { "^$*+?.([%-".utf8.contains(pattern[$0]) }
    }

    private static func firstRange(of part: Bytes, in text: Bytes, from start: Int) -> Range<Int>? {
        let offset = unsafe apus_lua_search(text.base + start, text.count - start, part.base, part.count)
        return offset < 0 ? nil : start + offset..<start + offset + part.count
    }

    // MARK: gmatch

    /// Attaches the text, the pattern and the offset of the next search to `iterator`.
    private static func pushIterator(_ iterator: LuaMachine.FunctionNumber, on stack: LuaStack) throws(LuaError) -> Int
    {
        _ = (try stack.stringArgument(1), try stack.stringArgument(2))
        stack.truncate(to: 2)
        stack.push(0)
        stack.attach(3, to: iterator)
        return 1
    }

    private static func nextMatch(_ machine: LuaMachine, _ stack: LuaStack) throws(LuaError) -> Int {
        let text = try stack.stringArgument(LuaStack.attachment)
        let pattern = try stack.stringArgument(LuaStack.attachment - 1)
        let offsetPosition = LuaStack.attachment - 2
        var matcher = PatternMatcher(pattern, in: text, allowsAnchor: false, machine)
        let match = try matcher.firstMatch(from: Int(stack.number(at: offsetPosition) ?? 0))
        stack.push(match?.nextStart ?? text.count + 1)
        stack.replace(offsetPosition)
        guard let match else { return 0 }
        return try matcher.pushCaptures(of: match, on: stack)
    }

    // MARK: gsub

    /// The position of the string or function that gives the replacements. The sandbox turns a table into a function.
    private static let replacement = 3
    /// The position of a flag that is true if the replacement function stands for a table. Such a function gets only
    /// the first capture.
    private static let isLookup = 5

    private static func replace(_ machine: LuaMachine, _ stack: LuaStack) throws(LuaError) -> Int {
        let (text, pattern) = (try stack.stringArgument(1), try stack.stringArgument(2))
        let (template, limit) = (stack.bytes(at: replacement), try stack.integerArgument(4, or: .max))
        guard template != nil || stack.kind(at: replacement) == .function else {
            throw .argument(replacement, "string/function/table expected")
        }
        var matcher = PatternMatcher(pattern, in: text, machine)
        var (count, copiedEnd, start) = (0, 0, 0)
        try machine.pushString(on: stack) { output throws(LuaError) in
            while count < limit, count == 0 || !matcher.isAnchored, let match = try matcher.firstMatch(from: start) {
                output.append(text[copiedEnd..<match.lowerBound])
                if let template {
                    try expand(template, for: match, matcher, to: output, machine, stack)
                } else {
                    try callReplacement(for: match, matcher, to: output, machine, stack)
                }
                (count, copiedEnd, start) = (count + 1, match.upperBound, match.nextStart)
            }
            output.append(text[copiedEnd..<text.count])
        }
        stack.push(count)
        return 2
    }

    /// Appends `template`, with the match in place of `%0` and its captures in place of `%1` to `%9`.
    private static func expand(
        _ template: Bytes,
        for match: Range<Int>,
        _ matcher: borrowing PatternMatcher,
        to output: ReplyBuffer,
        _ machine: LuaMachine,
        _ stack: LuaStack
    ) throws(LuaError) {
        try machine.step(1 + template.count)
        var start = 0
        while let sign = template.firstOffset(of: "%", from: start) {
            output.append(template[start..<sign])
            start = min(template.count, sign + 2)
            switch sign + 1 < template.count ? template[sign + 1] : 0 {
            case "0":
                try machine.step(match.count)
                output.append(matcher.text[match])
            case let digit where digit.isDigit:
                try matcher.pushCapture(Int(digit - UInt8(ascii: "1")), of: match, on: stack)
                output.append(try stack.stringArgument(-1))
                stack.pop()
            case let other: output.append(byte: other)
            }
        }
        output.append(template[start..<template.count])
    }

    private static func callReplacement(
        for match: Range<Int>,
        _ matcher: borrowing PatternMatcher,
        to output: ReplyBuffer,
        _ machine: LuaMachine,
        _ stack: LuaStack
    ) throws(LuaError) {
        let limit = stack.isTrue(at: isLookup) ? 1 : Int.max
        stack.pushCopy(of: replacement)
        try stack.call(argumentCount: matcher.pushCaptures(of: match, atMost: limit, on: stack))
        guard let bytes = stack.isTrue(at: -1) ? stack.bytes(at: -1) : matcher.text[match] else {
            throw .text("invalid replacement value (a \(stack.typeName(at: -1)))")
        }
        try machine.step(1 + bytes.count)
        output.append(bytes)
        stack.pop()
    }
}

extension Range<Int> {
    /// The offset at which the search continues after this match.
    fileprivate var nextStart: Int { isEmpty ? upperBound + 1 : upperBound }
}
