// Commands that treat a string as an array of bits: SETBIT, GETBIT, BITCOUNT, BITPOS and BITOP.

internal import ApusKeyspace
internal import ApusProtocol

public enum BitmapCommands {
    public static let all = [
        setbit, getbit, bitcount, bitpos, bitop, bitfield, bitfieldReadOnly, bitconvert, bitroarop,
    ]

    static let setbit = Command(
        "setbit",
        "Sets or clears one bit of a string and returns its old value.",
        arity: .exactly(4),
        keys: .one(at: 1, [.readWrite, .access, .update]),
        flags: [.write, .denyoom],
        traits: .takesSize,
        group: .bitmap,
        since: "2.2.0",
        syntax: "<key:key> <offset:integer> <value:integer>",
        isQuick: true
    ) { call throws(CommandError) in
        let index = try call.bitIndex(2)
        let bit = try call.integer(3, orThrow: .bitValueNotAnInteger)
        guard bit == 0 || bit == 1 else { throw .bitValueNotAnInteger }
        let key = call.key(1)
        let entry = call.lookUp(key)
        if let entry, !entry.isString { throw .wrongType }
        let previousCount = entry?.string.byteCount ?? -1

        let string = call.keyspace(of: key).edit(key, in: call.database, growingTo: index >> 3 + 1)
        let wasSet = Bits(string.bytes)[index]
        if wasSet != (bit == 1) { string.store(UInt64(bit), atBit: index, bitCount: 1) }
        if wasSet != (bit == 1) || string.count != previousCount {
            call.didChange(key, .string("setbit"), isNew: entry == nil)
        }
        call.reply.integer(wasSet ? 1 : 0)
    }

    static let getbit = Command(
        "getbit",
        "Returns one bit of a string.",
        arity: .exactly(3),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: [.readonly, .fast],
        group: .bitmap,
        since: "2.2.0",
        syntax: "<key:key> <offset:integer>"
    ) { call throws(CommandError) in
        let index = try call.bitIndex(2)
        guard let entry = call.read(call.key(1)) else { return call.reply.integer(0) }
        guard entry.isString else { throw .wrongType }
        call.reply.integer(entry.string.withBytes { index >> 3 < $0.count && Bits($0)[index] } ? 1 : 0)
    }

    static let bitcount = Command(
        "bitcount",
        "Counts the bits of a string that are 1.",
        arity: .atLeast(2),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: .readonly,
        group: .bitmap,
        since: "2.6.0",
        history: ["7.0.0": "Takes `BYTE` and `BIT`.", "8.0.0": "Takes a start without an end."],
        complexity: "O(N) where N is the number of bytes",
        syntax: "<key:key> [range{<start:integer> [end-unit-block{<end:integer> [unit@7.0.0(BYTE | BIT)]}]}]"
    ) { call throws(CommandError) in
        guard call.arguments.count != 3 || !(call.followsRedis70 || call.followsRedis88) else { throw .syntax }
        // Redis checks the end before the unit.
        if call.arguments.count == 5, call.followsRedis88 { _ = try call.integer(3) }
        let part = try StringPart(call, from: 2)
        guard let entry = call.read(call.key(1)) else { return call.reply.integer(0) }
        guard entry.isString else { throw .wrongType }
        guard !part.isBackwards else { return call.reply.integer(0) }
        let bits = entry.string.withBytes(part.bits)
        try call.prepareToVisit(bits.count / 8 / 1024)
        call.reply.integer(entry.string.withBytes { Bits($0).onesCount(in: bits) })
    }

    static let bitpos = Command(
        "bitpos",
        "Finds the first bit of a string that is 1 or 0.",
        arity: .atLeast(3),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: .readonly,
        group: .bitmap,
        since: "2.8.7",
        history: ["7.0.0": "Takes `BYTE` and `BIT`."],
        complexity: "O(N) where N is the number of bytes",
        syntax: """
            <key:key> <bit:integer> [range{<start:integer> [end-unit-block{<end:integer> [unit@7.0.0(BYTE | BIT)]}]}]
            """
    ) { call throws(CommandError) in
        let bit = try call.integer(2)
        guard bit == 0 || bit == 1 else { throw .text("ERR The bit argument must be 1 or 0.") }
        let part = try StringPart(call, from: 3)
        guard let entry = call.read(call.key(1)) else { return call.reply.integer(bit == 0 ? 0 : -1) }
        guard entry.isString else { throw .wrongType }
        let index = entry.string.withBytes { bytes in
            let range = part.bits(of: bytes)
            let found = Bits(bytes).firstIndex(of: bit == 1, in: range)
            // The string counts as followed by zeros, unless the client has given an end.
            return found ?? (bit == 0 && !part.hasEnd && !range.isEmpty ? range.upperBound : -1)
        }
        call.reply.integer(index)
    }

    static let bitop = Command(
        "bitop",
        "Combines strings with a bitwise operation and stores the result.",
        arity: .atLeast(4),
        keys: .one(at: 2, [.overwrite, .update]),
        .all(from: 3, [.readOnly, .access]),
        flags: [.write, .denyoom],
        group: .bitmap,
        since: "2.6.0",
        complexity: "O(N) where N is the length of the longest string",
        syntax: "operation(AND | OR | XOR | NOT | DIFF | DIFF1 | ANDOR | ONE) <destkey:key> <key:key>..."
    ) { call throws(CommandError) in
        try storeCombination(call)
    }

    /// - Parameter isNewCommand: whether replicas may lack the running command.
    static func storeCombination(_ call: Call, isNewCommand: Bool = false) throws(CommandError) {
        guard let operation = BitOperation(named: call.arguments[1]) else { throw .syntax }
        // Valkey and Redis before 8.2 lack some operations.
        let recordsResult = isNewCommand || operation.isFromRedis8
        if let refusal = operation.refusal(ofSourceCount: call.arguments.count - 3) { throw .text(refusal) }
        let target = call.key(2)
        var (byteCount, visitedCount, isSource) = (0, 0, false)
        for index in 3..<call.arguments.count {
            let entry = call.read(call.key(index))
            if let entry, !entry.isString { throw .wrongType }
            byteCount = max(byteCount, entry?.string.byteCount ?? 0)
            visitedCount += byteCount
            if entry != nil, call.arguments[index].order(target.bytes) == 0 { isSource = true }
        }
        try call.prepareToVisit(visitedCount / 1024)

        let keyspace = call.keyspace(of: target)
        guard byteCount > 0 else {
            guard keyspace.remove(target, in: call.database) else { return call.reply.integer(0) }
            call.didChange(target, .deleted)
            if recordsResult { call.propagate("DEL", target) }
            return call.reply.integer(0)
        }
        // A source is changed in place. So is another string of the right length, which saves an allocation.
        let previous = keyspace.lookUp(target, in: call.database, touching: false)
        let (former, isBlessed) = (previous?.type, previous?.isBlessed == true)
        if let previous, isSource || previous.isString && previous.string.byteCount == byteCount {
            if previous.hasExpiry { keyspace.setExpiry(nil, of: target, in: call.database) }
        } else if previous != nil {
            keyspace.remove(target, in: call.database)
        }
        let result = keyspace.edit(target, in: call.database, growingTo: byteCount)
        combine(call, operation, into: result)
        if isBlessed { keyspace.setBlessed(true, target, in: call.database) }
        call.notifyReplacement(of: former, by: .string, target)
        call.didChange(target, .string("set"), isNew: former == nil)
        if recordsResult { call.propagate("SET", target, result.bytes) }
        call.reply.integer(byteCount)
    }

    /// Writes the result of BITOP. The sources must have been looked up before, so that none expires here.
    private static func combine(_ call: Call, _ operation: BitOperation, into target: MutableBytes) {
        let sources = (3..<call.arguments.count).map { index -> Entry? in
            let key = call.key(index)
            return call.keyspace(of: key).lookUp(key, in: call.database, touching: false)
        }
        var bits = CombinedBits(operation)
        for start in stride(from: 0, to: target.count, by: CombinedBits.greatestByteCount) {
            let end = min(start + CombinedBits.greatestByteCount, target.count)
            bits.begin(byteCount: end - start)
            for source in sources {
                (source?.string ?? .bytes(call.arguments[0][0..<0])).withBytes {
                    bits.add($0[min(start, $0.count)..<min(end, $0.count)])
                }
            }
            bits.finish { target.write($0, at: start) }
        }
    }
}

/// The part of a string that BITCOUNT or BITPOS examines: `[first [last [BYTE | BIT]]]`.
private struct StringPart {
    private var first = 0
    private var last = -1
    private var countsBits = false
    private(set) var hasEnd = false

    /// - Parameter index: the position of the first of these arguments.
    init(_ call: Call, from index: Int) throws(CommandError) {
        let count = call.arguments.count - index
        guard count <= 3 else { throw .syntax }
        if count > 0 { first = Int(try call.integer(index)) }
        if count > 2 {
            let unit = call.arguments[index + 2]
            countsBits = unit.isWord("BIT")
            guard countsBits || unit.isWord("BYTE") else { throw .syntax }
        }
        if count > 1 { last = Int(try call.integer(index + 1)) }
        hasEnd = count > 1
    }

    /// Whether both positions count from the end and are in the wrong order. BITCOUNT then finds nothing, even if both
    /// are before the beginning of the string. BITPOS clamps such positions to the beginning instead.
    var isBackwards: Bool { endsBeforeItBegins(first, last) }

    func bits(of bytes: Bytes) -> Range<Int> {
        if countsBits { return Range(from: first, through: last, of: bytes.count * 8) }
        let range = Range(from: first, through: last, of: bytes.count)
        return (range.lowerBound * 8)..<(range.upperBound * 8)
    }
}

extension Call {
    /// Returns the argument at `index` as a bit position that is valid in a string.
    ///
    /// - Parameter width: the width of a BITFIELD integer in bits. If it is given, `#n` means bit n × `width`.
    func bitIndex(_ index: Int, fieldWidth width: Int? = nil) throws(CommandError) -> Int {
        let text = arguments[index]
        let countsFields = width != nil && !text.isEmpty && text[0] == UInt8(ascii: "#")
        guard let number = parseInteger(text[(countsFields ? 1 : 0)..<text.count]) else {
            throw .bitOffsetNotAnInteger
        }
        let (bit, isTooLarge) = Int(number).multipliedReportingOverflow(by: countsFields ? width ?? 1 : 1)
        guard !isTooLarge, bit >= 0, allowsString(byteCount: (bit >> 3) + 1) else { throw .bitOffsetNotAnInteger }
        return bit
    }
}
