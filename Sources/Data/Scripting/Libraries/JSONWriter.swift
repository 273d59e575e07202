// `cjson.encode`: writes a Lua value as JSON.

internal import ApusProtocol

struct JSONWriter {
    let machine: LuaMachine
    let stack: LuaStack
    let settings: JSONSettings
    let output: ReplyBuffer

    static func encode(_ machine: LuaMachine, _ stack: LuaStack) throws(LuaError) -> Int {
        guard stack.count == 1 else { throw .argument(1, "expected 1 argument") }
        let settings: JSONSettings = stack[box: LuaStack.attachment]
        try machine.pushString(on: stack) { output throws(LuaError) in
            try JSONWriter(machine: machine, stack: stack, settings: settings, output: output).write(1, depth: 1)
        }
        return 1
    }

    private func write(_ position: Int, depth: Int) throws(LuaError) {
        try machine.step()
        switch stack.kind(at: position) {
        case .string: try write(stack.stringArgument(position))
        case .number: try writeNumber(position)
        case .boolean: output.append((stack.isTrue(at: position) ? "true" : "false") as StaticString)
        case .nil, .pointer: output.append("null")
        case .table:
            guard depth <= settings.encodingDepth, stack.hasRoom else {
                throw .text("Cannot serialise, excessive nesting (\(depth))")
            }
            if let count = try arrayLength(position) {
                try writeArray(position, count: count, depth: depth)
            } else {
                try writeObject(position, depth: depth)
            }
        default: throw refusal(of: position, "type not supported")
        }
    }

    /// Returns the length of the JSON array for a table; nil if the table must be written as an object. An empty table
    /// is an object.
    private func arrayLength(_ table: Int) throws(LuaError) -> Int? {
        try machine.stepIntoTable()
        guard let (count, lastIndex) = try stack.arrayShape(of: table), count > 0 else { return nil }
        guard settings.sparseRatio > 0, lastIndex > max(count * settings.sparseRatio, settings.sparseMinimum) else {
            return lastIndex
        }
        guard settings.convertsSparseArrays == .on else { throw refusal(of: table, "excessively sparse array") }
        return nil
    }

    private func writeArray(_ table: Int, count: Int, depth: Int) throws(LuaError) {
        let element = stack.count + 1
        for index in 1...count {
            output.append(byte: UInt8(ascii: index == 1 ? "[" : ","))
            stack.pushElement(index, of: table)
            try write(element, depth: depth + 1)
            stack.pop()
        }
        output.append("]")
    }

    private func writeObject(_ table: Int, depth: Int) throws(LuaError) {
        output.append("{")
        let start = output.mark
        try output.appendSortedPairs(of: table, stack) { key, value throws(LuaError) in
            switch stack.kind(at: key) {
            case .string: try write(stack.stringArgument(key))
            case .number:
                output.append("\"")
                try writeNumber(key)
                output.append("\"")
            default: throw refusal(of: key, "table key must be a number or string")
            }
            output.append(":")
            try write(value, depth: depth + 1)
            output.append(",")
        }
        try machine.step(output.mark - start)
        output.rewind(to: max(start, output.mark - 1))  // Removes the last comma.
        output.append("}")
    }

    private func writeNumber(_ position: Int) throws(LuaError) {
        let number = try stack.numberArgument(position)
        if settings.digitCount == 14, number.sign == .plus, number < 1e14, let integer = Int64(exactly: number) {
            return withIntegerText(integer) { output.append($0) }
        }
        switch settings.encodesInvalidNumbers {
        case .off where !number.isFinite: throw refusal(of: position, "must not be NaN or Inf")
        case .null where !number.isFinite: output.append("null")
        case .on where number.isNaN: output.append("nan")
        default: number.withLuaText(digitCount: settings.digitCount) { output.append($0) }
        }
    }

    private func write(_ text: Bytes) throws(LuaError) {
        try machine.step(text.count)
        output.append("\"")
        var start = 0
        for offset in 0..<text.count where Self.needsEscape(text[offset]) {
            output.append(text[start..<offset])
            try writeEscape(text[offset])
            start = offset + 1
        }
        output.append(text[start..<text.count])
        output.append("\"")
    }

    @inline(__always)
    private static func needsEscape(_ byte: UInt8) -> Bool {
        byte > UInt8(ascii: "/") ? byte == "\\" || byte == 0x7f : byte < 0x20 || byte == "\"" || byte == "/"
    }

    @inline(never)
    private func writeEscape(_ byte: UInt8) throws(LuaError) {
        try machine.step()
        JSONEscape.write(byte, to: output)
    }

    private func refusal(of position: Int, _ reason: String) -> LuaError {
        .text("Cannot serialise \(stack.typeName(at: position)): \(reason)")
    }
}
