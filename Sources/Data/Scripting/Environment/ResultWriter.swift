// Converts the result of a script to a reply.
//
// Source: Redis Lua API reference, "Lua to RESP2 type conversion" and "Lua to RESP3 type conversion".

internal import ApusProtocol

struct ResultWriter {
    private let machine: LuaMachine
    private let stack: LuaStack
    private let reply: ReplyBuffer
    /// The version of RESP that the script has chosen with `redis.setresp`.
    private let scriptVersion: UInt8
    private let start: Int
    /// The maximum size of the reply. A small value can have a huge reply, because it may contain one table many times.
    private let byteLimit: Int

    private static let depthLimit = 1000

    init(_ machine: LuaMachine, to reply: ReplyBuffer, scriptVersion: UInt8, byteLimit: Int) {
        (self.machine, stack, self.reply) = (machine, machine.stack, reply)
        (self.scriptVersion, self.byteLimit) = (scriptVersion, byteLimit)
        start = reply.mark
    }

    func write(_ position: Int) {
        do {
            try write(position, depth: 0)
        } catch {
            reply.rewind(to: start)
            reply.error("ERR " + (machine.abortText ?? "The result of the script exceeds 'script-memory-limit'"))
        }
    }

    private func write(_ position: Int, depth: Int) throws(LuaError) {
        guard reply.mark - start <= byteLimit, !reply.hasOverflowed else { throw .outOfMemory }
        switch stack.kind(at: position) {
        case .string: reply.bulk(try stack.stringArgument(position))
        case .number: reply.integer(try stack.numberArgument(position).truncated)
        case .boolean where scriptVersion == 3: reply.boolean(stack.isTrue(at: position))
        case .boolean where stack.isTrue(at: position): reply.integer(1)
        case .table:
            guard depth < Self.depthLimit, stack.hasRoom else { return reply.error("ERR reached lua stack limit") }
            try machine.stepIntoTable()
            let count = stack.count
            defer { stack.truncate(to: count) }
            if try !writeSpecial(position, depth: depth + 1) { try writeArray(position, depth: depth + 1) }
        default: reply.null()
        }
    }

    /// Writes the elements up to the first nil.
    private func writeArray(_ table: Int, depth: Int) throws(LuaError) {
        var count = 0
        while stack.pushElement(count + 1, of: table) != .nil {
            stack.pop()
            count += 1
        }
        reply.array(count)
        let element = stack.count
        for index in 0..<count {
            stack.pop()
            stack.pushElement(index + 1, of: table)
            try write(element, depth: depth)
        }
    }

    /// Writes a table that stands for another type, such as `{ok = 'fine'}`. Returns false if it does not.
    private func writeSpecial(_ table: Int, depth: Int) throws(LuaError) -> Bool {
        if try isShortArray(table) { return false }
        if let text = stack.pushString("err", of: table) {
            reply.error("", quoting: text)
        } else if let text = stack.pushString("ok", of: table) {
            reply.simple(quoting: text)
        } else if stack.pushField("double", of: table) == .number {
            reply.double(try stack.numberArgument(-1))
        } else if let digits = stack.pushString("big_number", of: table) {
            reply.bigNumber(String(decoding: digits.array.map { $0.isLineEnd ? 0x20 : $0 }, as: UTF8.self))
        } else if stack.pushField("verbatim_string", of: table) == .table,
            let format = stack.pushString("format", of: stack.count),
            let text = stack.pushString("string", of: stack.count - 1)
        {
            reply.verbatim(text, format: format.beforeZero.array)
        } else if stack.pushField("map", of: table) == .table {
            try writePairs(stack.count, isSet: false, depth: depth)
        } else if stack.pushField("set", of: table) == .table {
            try writePairs(stack.count, isSet: true, depth: depth)
        } else {
            return false
        }
        return true
    }

    /// Whether the table has at most six keys, all of them numbers. Visiting a few keys is faster than looking up the
    /// seven special fields.
    private func isShortArray(_ table: Int) throws(LuaError) -> Bool {
        var (count, isShort) = (0, true)
        try stack.forEachPair(of: table) { key, _ in
            count += 1
            isShort = count <= 6 && stack.kind(at: key) == .number
            return isShort
        }
        return isShort
    }

    private func writePairs(_ table: Int, isSet: Bool, depth: Int) throws(LuaError) {
        let count = try stack.pairCount(of: table)
        if isSet { reply.set(count) } else { reply.map(count) }
        var missingCount = count
        try stack.forEachPair(of: table) { key, value throws(LuaError) in
            try write(key, depth: depth)
            if !isSet { try write(value, depth: depth) }
            missingCount -= 1
            return missingCount > 0
        }
        // The garbage collector may have removed pairs of a weak table meanwhile.
        for _ in 0..<missingCount * (isSet ? 1 : 2) { reply.null() }
    }
}
