// The library `cmsgpack`, with the interface and the error texts of lua-cmsgpack 0.4.0.
//
// Source: the MessagePack specification. As in Redis, the types bin and ext are not supported.

internal import ApusProtocol

enum MessagePackLibrary {
    static func push(on machine: LuaMachine) {
        machine.pushLibrary([
            "pack": pack,
            "unpack": { machine, stack throws(LuaError) in try unpack(atMost: 0, from: 0, machine, stack) },
            "unpack_one": { machine, stack throws(LuaError) in
                try unpack(atMost: 1, from: stack.integerArgument(2, or: 0), machine, stack)
            },
            "unpack_limit": { machine, stack throws(LuaError) in
                try unpack(atMost: stack.integerArgument(2), from: stack.integerArgument(3, or: 0), machine, stack)
            },
        ])
    }

    private static func pack(_ machine: LuaMachine, _ stack: LuaStack) throws(LuaError) -> Int {
        guard stack.count > 0 else { throw .argument(0, "MessagePack pack needs input.") }
        try machine.pushString(on: stack) { output throws(LuaError) in
            var writer = Writer(machine: machine, stack: stack, output: output)
            for position in 1...stack.count { try writer.write(position, depth: 0) }
        }
        return 1
    }

    /// Pushes the next offset, or -1 at the end, and up to `limit` values. If `limit` and `start` are 0, pushes all
    /// values and no offset.
    private static func unpack(atMost limit: Int, from start: Int, _ machine: LuaMachine, _ stack: LuaStack)
        throws(LuaError) -> Int
    {
        let input = try stack.stringArgument(1)
        guard start >= 0, limit >= 0 else {
            throw .text("Invalid request to unpack with offset of \(start) and limit of \(input.count).")
        }
        guard start <= input.count else {
            throw .text("Start offset \(start) greater than input length \(input.count).")
        }
        stack.truncate(to: 1)
        let readsAll = limit == 0 && start == 0
        var reader = Reader(machine: machine, stack: stack, input: input, offset: start)
        while reader.offset < input.count, readsAll || stack.count - 1 < limit { try reader.read() }
        if !readsAll {
            stack.push(reader.offset < input.count ? reader.offset : -1)
            stack.insert(at: 2)
        }
        return stack.count - 1
    }
}

private struct Writer {
    let machine: LuaMachine
    let stack: LuaStack
    let output: ReplyBuffer
    /// The tables that are being written.
    private var ancestors: [Int] = []
    /// The number of tables that are being written inside themselves.
    private var openCycleCount = 0
    /// The work for such tables: a unit for each byte of a string, and `valueCost` for each value.
    private var cycleCost = 0

    /// Deeper tables are written as nil, so a table may contain itself.
    private static let depthLimit = 16
    /// A table that contains itself twice is written 2¹⁶ times, and fits. With more copies, the work explodes.
    private static let cycleCostLimit = 16 << 20
    private static let valueCost = 32

    init(machine: LuaMachine, stack: LuaStack, output: ReplyBuffer) {
        (self.machine, self.stack, self.output) = (machine, stack, output)
    }

    private mutating func charge(_ cost: Int) throws(LuaError) {
        guard openCycleCount > 0 else { return }
        cycleCost += cost
        if cycleCost > Self.cycleCostLimit { throw .text("Cannot pack a table that contains itself so often") }
    }

    mutating func write(_ position: Int, depth: Int) throws(LuaError) {
        try machine.step()
        try charge(Self.valueCost)
        switch stack.kind(at: position) {
        case .boolean: output.append(byte: stack.isTrue(at: position) ? 0xc3 : 0xc2)
        case .number: write(try stack.numberArgument(position))
        case .string:
            let text = try stack.stringArgument(position)
            try machine.step(text.count)
            try charge(text.count)
            if text.count < 32 { output.append(byte: 0xa0 | UInt8(text.count)) } else { write(text.count, as: 0xd9) }
            output.append(text)
        case .table where depth < Self.depthLimit: try writeTable(position, depth: depth + 1)
        default: output.append(byte: 0xc0)
        }
    }

    private mutating func writeTable(_ table: Int, depth: Int) throws(LuaError) {
        guard stack.hasRoom else { throw .stackOverflow }
        try machine.stepIntoTable()
        let address = stack.address(at: table)
        let cycleCount = ancestors.contains(address) ? 1 : 0
        ancestors.append(address)
        openCycleCount += cycleCount
        defer {
            ancestors.removeLast()
            openCycleCount -= cycleCount
        }
        if let (count, lastIndex) = try stack.arrayShape(of: table), count == lastIndex {
            if count < 16 { output.append(byte: 0x90 | UInt8(count)) } else { write(count, as: 0xdc, byteCount: 2) }
            for index in 0..<count {
                stack.pushElement(index + 1, of: table)
                try write(stack.count, depth: depth)
                stack.pop()
            }
            return
        }
        let count = try stack.pairCount(of: table)
        if count < 16 { output.append(byte: 0x80 | UInt8(count)) } else { write(count, as: 0xde, byteCount: 2) }
        try output.appendSortedPairs(of: table, stack) { key, value throws(LuaError) in
            try write(key, depth: depth)
            try write(value, depth: depth)
        }
    }

    private func write(_ number: Double) {
        if let integer = Int(exactly: number) {
            guard (-32..<128).contains(integer) else { return write(integer, as: integer < 0 ? 0xd0 : 0xcc) }
            output.append(byte: UInt8(truncatingIfNeeded: integer))
        } else if let short = Float(exactly: number) {
            output.append(byte: 0xca)
            Endianness.bigEndian.append(UInt64(short.bitPattern), byteCount: 4, to: output)
        } else {
            output.append(byte: 0xcb)
            Endianness.bigEndian.append(number.bitPattern, byteCount: 8, to: output)
        }
    }

    /// Writes a type and an integer. If the integer does not fit, uses the next type, which has twice as many bytes.
    private func write(_ integer: Int, as type: UInt8, byteCount: Int = 1) {
        let fits = integer < 0 ? integer >> (8 * byteCount - 1) == -1 : integer >> (8 * byteCount) == 0
        guard fits else { return write(integer, as: type + 1, byteCount: 2 * byteCount) }
        output.append(byte: type)
        Endianness.bigEndian.append(UInt64(truncatingIfNeeded: integer), byteCount: byteCount, to: output)
    }
}

private struct Reader {
    let machine: LuaMachine
    let stack: LuaStack
    let input: Bytes
    var offset: Int

    /// Pushes the next value.
    mutating func read() throws(LuaError) {
        try machine.step()
        guard stack.hasRoom else { throw .stackOverflow }
        let type = Int(try take(1)[0])
        switch type {
        case 0x00...0x7f, 0xe0...0xff: stack.push(Int(Int8(truncatingIfNeeded: type)))
        case 0x80...0x8f: try readMap(count: type - 0x80)
        case 0x90...0x9f: try readArray(count: type - 0x90)
        case 0xa0...0xbf: stack.push(try take(type - 0xa0))
        case 0xc0: stack.pushNil()
        case 0xc2, 0xc3: stack.push(type == 0xc3)
        case 0xca, 0xcb: stack.push(Endianness.bigEndian.float(try take(4 << (type - 0xca))))
        case 0xcc...0xcf: stack.push(try unsigned(byteCount: 1 << (type - 0xcc)))
        case 0xd0...0xd3: stack.push(Double(Endianness.bigEndian.signed(try take(1 << (type - 0xd0)))))
        case 0xd9...0xdb: stack.push(try take(unsigned(byteCount: 1 << (type - 0xd9))))
        case 0xdc, 0xdd: try readArray(count: unsigned(byteCount: 2 << (type - 0xdc)))
        case 0xde, 0xdf: try readMap(count: unsigned(byteCount: 2 << (type - 0xde)))
        default: throw .text("Bad data format in input.")
        }
    }

    /// The input may claim any count. So a table begins with at most this capacity.
    private static let trustedCount = 16

    private mutating func readArray(count: Int) throws(LuaError) {
        stack.pushTable(elementCount: min(count, Self.trustedCount))
        for index in 0..<count {
            try read()
            stack.setElement(index + 1)
        }
    }

    private mutating func readMap(count: Int) throws(LuaError) {
        stack.pushTable(fieldCount: min(count, Self.trustedCount))
        for _ in 0..<count {
            try read()
            try read()
            try stack.setPair()
        }
    }

    /// Reads an unsigned integer. As in Redis, numbers from 2⁶³ on become negative.
    private mutating func unsigned(byteCount: Int) throws(LuaError) -> Int {
        Int(truncatingIfNeeded: Endianness.bigEndian.unsigned(try take(byteCount)))
    }

    private mutating func take(_ count: Int) throws(LuaError) -> Bytes {
        guard count <= input.count - offset else { throw .text("Missing bytes in input.") }
        offset += count
        return input[offset - count..<offset]
    }
}
