// The library `struct`, which converts between Lua values and the bytes of C structures.
//
// Source: Redis Lua API reference, "struct library".

internal import ApusProtocol

enum StructLibrary {
    static func push(on machine: LuaMachine) { machine.pushLibrary(["pack": pack, "unpack": unpack, "size": size]) }

    private static func pack(_ machine: LuaMachine, _ stack: LuaStack) throws(LuaError) -> Int {
        var format = Format(text: try stack.stringArgument(1).beforeZero)
        stack.pushNil()  // The error for a missing argument then says "got nil", as in Redis.
        try machine.pushString(on: stack) { output throws(LuaError) in
            var (start, position) = (output.mark, 2)
            while let field = try format.next() {
                let before = output.mark
                format.order.append(0, byteCount: format.padding(before: field, at: before - start), to: output)
                try write(field, from: position, format.order, stack, to: output)
                if field.kind != .filler { position += 1 }
                try machine.step(1 + output.mark - before)
            }
        }
        return 1
    }

    private static func write(
        _ field: Field,
        from position: Int,
        _ order: Endianness,
        _ stack: LuaStack,
        to output: ReplyBuffer
    ) throws(LuaError) {
        switch field.kind {
        case .filler: output.append(byte: 0)
        case .signed, .unsigned:
            let number = try stack.numberArgument(position)
            let bits = number >= 0x1p63 ? UInt64(exactly: number) ?? 0 : UInt64(bitPattern: number.truncated)
            order.append(bits, byteCount: field.byteCount, to: output)
        case .float:
            let number = try stack.numberArgument(position)
            let bits = field.byteCount == 4 ? UInt64(Float(number).bitPattern) : number.bitPattern
            order.append(bits, byteCount: field.byteCount, to: output)
        case .characters, .terminatedString:
            let text = try stack.stringArgument(position)
            guard text.count >= field.byteCount else { throw .argument(position + 1, "string too short") }
            output.append(field.byteCount == 0 ? text : text[0..<field.byteCount])
            if field.kind == .terminatedString { output.append(byte: 0) }
        }
    }

    private static func unpack(_ machine: LuaMachine, _ stack: LuaStack) throws(LuaError) -> Int {
        var format = Format(text: try stack.stringArgument(1).beforeZero)
        let input = try stack.stringArgument(2)
        var offset = try stack.integerArgument(3, or: 1) - 1
        guard offset != -1 else { throw .argument(3, "offset must be 1 or greater") }
        stack.truncate(to: 2)
        while let field = try format.next() {
            offset += format.padding(before: field, at: offset)
            guard (0...input.count).contains(offset) else { throw tooShort }
            guard stack.hasRoom else { throw .text("stack overflow (too many results)") }
            offset += try read(field, from: input[offset..<input.count], format.order, stack)
            try machine.step()
        }
        stack.push(offset + 1)
        return stack.count - 2
    }

    private static let tooShort = LuaError.argument(2, "data string too short")

    /// Pushes the field at the beginning of `rest`, unless it is a filler. Returns its number of bytes.
    private static func read(_ field: Field, from rest: Bytes, _ order: Endianness, _ stack: LuaStack)
        throws(LuaError)
        -> Int
    {
        var byteCount = field.byteCount
        if field.kind == .characters, byteCount == 0 {
            guard stack.count > 2, let length = stack.number(at: -1) else {
                throw .text("format 'c0' needs a previous size")
            }
            stack.pop()
            byteCount = Int(length.truncated)
        }
        guard (0...rest.count).contains(byteCount) else { throw tooShort }
        let bytes = rest[0..<byteCount]
        switch field.kind {
        case .filler: break
        case .signed: stack.push(Double(order.signed(bytes)))
        case .unsigned: stack.push(Double(order.unsigned(bytes)))
        case .float: stack.push(order.float(bytes))
        case .characters: stack.push(bytes)
        case .terminatedString:
            guard let end = rest.firstOffset(of: "\0") else { throw .text("unfinished string in data") }
            stack.push(rest[0..<end])
            return end + 1
        }
        return byteCount
    }

    private static func size(_ machine: LuaMachine, _ stack: LuaStack) throws(LuaError) -> Int {
        var format = Format(text: try stack.stringArgument(1).beforeZero)
        var size = 0
        while let field = try format.next() {
            if field.kind == .terminatedString { throw .argument(1, "option 's' has no fixed size") }
            if field.kind == .characters, field.byteCount == 0 { throw .argument(1, "option 'c0' has no fixed size") }
            size += format.padding(before: field, at: size) + field.byteCount
            try machine.step()
        }
        stack.push(size)
        return 1
    }
}

private struct Field {
    enum Kind { case signed, unsigned, float, characters, terminatedString, filler }

    let kind: Kind
    /// 0 for strings whose length varies.
    let byteCount: Int
}

/// Reads the fields of a format such as `>!4 i2 c0`.
private struct Format {
    let text: Bytes
    var offset = 0
    var order = Endianness.littleEndian
    var alignment = 1

    mutating func next() throws(LuaError) -> Field? {
        while offset < text.count {
            let letter = text[offset]
            let integer: Field.Kind = letter.isLowercase ? .signed : .unsigned
            offset += 1
            switch letter {
            case "b", "B": return Field(kind: integer, byteCount: 1)
            case "h", "H": return Field(kind: integer, byteCount: 2)
            case "l", "L", "T": return Field(kind: integer, byteCount: 8)
            case "i", "I":
                let byteCount = try number() ?? 4
                guard byteCount <= 32 else { throw .text("integral size \(byteCount) is larger than limit of 32") }
                return Field(kind: integer, byteCount: byteCount)
            case "f": return Field(kind: .float, byteCount: 4)
            case "d": return Field(kind: .float, byteCount: 8)
            case "c": return Field(kind: .characters, byteCount: try number() ?? 1)
            case "s": return Field(kind: .terminatedString, byteCount: 0)
            case "x": return Field(kind: .filler, byteCount: 1)
            case "<": order = .littleEndian
            case ">": order = .bigEndian
            case "!":
                alignment = try number() ?? 8
                guard alignment.nonzeroBitCount == 1 else { throw .text("alignment \(alignment) is not a power of 2") }
            case " ": break
            default: throw .argument(1, "invalid format option '\(Unicode.Scalar(letter))'")
            }
        }
        return nil
    }

    /// Returns the number of bytes that align a field.
    func padding(before field: Field, at offset: Int) -> Int {
        guard field.byteCount > 0, field.kind != .characters else { return 0 }
        let size = min(field.byteCount, alignment)
        return (size - (offset & (size - 1))) & (size - 1)
    }

    private mutating func number() throws(LuaError) -> Int? {
        var number: Int?
        while offset < text.count, text[offset].isDigit {
            let longer = (number ?? 0) * 10 + Int(text[offset] - UInt8(ascii: "0"))
            guard longer <= Int32.max else { throw .text("integral size overflow") }
            (number, offset) = (longer, offset + 1)
        }
        return number
    }
}
