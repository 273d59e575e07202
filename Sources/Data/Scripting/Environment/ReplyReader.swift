// Converts the reply of a command to a Lua value.
//
// Source: Redis Lua API reference, "RESP2 to Lua type conversion" and "RESP3 to Lua type conversion".

internal import ApusProtocol

/// Reads a reply that this server has written, so it is complete and valid.
struct ReplyReader {
    /// The field that marks the errors of commands. Redis has the same one.
    static let countedField: StaticString = "ignore_error_stats_update"

    private let reply: Bytes
    private let stack: LuaStack
    private let machine: LuaMachine
    private var offset = 0

    static func push(_ reply: Bytes, on stack: LuaStack, _ machine: LuaMachine) throws(LuaError) {
        guard reply.count <= machine.byteLimit else { throw .outOfMemory }
        var reader = ReplyReader(reply: reply, stack: stack, machine: machine)
        try reader.read()
    }

    private mutating func read() throws(LuaError) {
        guard let end = reply.firstOffset(of: "\r", from: offset), end > offset, end + 1 < reply.count else {
            throw .text("the command has no reply")
        }
        let (type, line) = (reply[offset], reply[offset + 1..<end])
        offset = end + 2
        switch type {
        case "$", "*", "%", "~", "=", ">", "|":
            guard let count = parseInteger(line), count >= 0 else { return stack.push(false) }
            if type == "$" { stack.push(takeString(Int(count))) } else { try readCompound(type, count: Int(count)) }
        case ":": stack.push(Double(parseInteger(line) ?? 0))
        case "#": stack.push(line[0] == "t")
        case ",":
            stack.push(parseDouble(line, isSaturating: true) ?? .nan)
            stack.wrap(inField: "double")
        case "+", "(":
            stack.push(line)
            stack.wrap(inField: type == "+" ? "ok" : "big_number")
        case "-":
            stack.push(line)
            stack.wrap(inField: "err")
            stack.push(true)
            stack.setField(Self.countedField)
        default: stack.pushNil()
        }
    }

    private mutating func takeString(_ count: Int) -> Bytes {
        defer { offset += count + 2 }
        return reply[offset..<offset + count]
    }

    private mutating func readCompound(_ type: UInt8, count: Int) throws(LuaError) {
        guard stack.hasRoom else { throw .stackOverflow }
        switch type {
        case "%", "~":
            try readTable(count: count, isSet: type == "~")
            stack.wrap(inField: type == "~" ? "set" : "map")
        case "|":  // Scripts do not see attributes.
            try readTable(count: count, isSet: false)
            stack.pop()
            try read()
        case "=":
            let text = takeString(count)
            stack.push(text[0..<3])
            stack.wrap(inField: "format")
            stack.push(text[4..<count])
            stack.setField("string")
            stack.wrap(inField: "verbatim_string")
        default:
            stack.pushTable(elementCount: count)
            for index in 0..<count {
                try machine.step()
                try read()
                stack.setElement(index + 1)
            }
        }
    }

    private mutating func readTable(count: Int, isSet: Bool) throws(LuaError) {
        stack.pushTable(fieldCount: count)
        for _ in 0..<count {
            try machine.step()
            try read()
            if isSet { stack.push(true) } else { try read() }
            try stack.setPair()
        }
    }
}
