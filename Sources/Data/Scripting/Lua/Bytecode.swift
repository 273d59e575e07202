// Reads the bytecode that LuaJIT's compiler has made, to find out whether a script assigns to globals.
//
// A dump has a header, a block for each function, and a zero. Numbers marked with * have a variable length (ULEB128).
//
//     header:  ESC "LJ" version, flags*, length of the name*, name
//     block:   length of the rest*, 4 bytes, 2 counts of constants*, count of instructions*, size of the debug
//              information*, first line*, count of lines*, instructions of 4 bytes, other parts
//
// Source: LuaJIT 2.1, lj_bcdump.h and lj_bc.h.

struct Bytecode {
    private var rest: ArraySlice<UInt8>

    private static let signature = Array("\u{1b}LJ\u{2}".utf8)
    /// The flags for big-endian instructions and for omitted debug information.
    private static let otherLayouts = 0b11
    /// GSET, the only operation that assigns to a global. The operation is the first byte of an instruction.
    private static let globalAssignment: UInt8 = 55

    /// Returns whether any function of a dump assigns to a global. Also returns true if the format is unknown.
    static func mayAssignGlobals(_ dump: [UInt8]) -> Bool {
        var reader = Bytecode(rest: dump[...])
        guard reader.skipHeader() else { return true }
        while let length = reader.number() {
            guard length > 0 else { return !reader.rest.isEmpty }
            guard var block = reader.take(length).map(Bytecode.init), let code = block.instructions() else { break }
            let operations = stride(from: code.startIndex, to: code.endIndex, by: 4).lazy.map { code[$0] }
            if operations.contains(globalAssignment) { break }
        }
        return true
    }

    private mutating func skipHeader() -> Bool {
        guard take(4)?.elementsEqual(Self.signature) == true, let flags = number(), flags & Self.otherLayouts == 0,
            let nameLength = number()
        else { return false }
        return take(nameLength) != nil
    }

    private mutating func instructions() -> ArraySlice<UInt8>? {
        guard take(4) != nil, skipNumbers(2), let count = number(), let debugSize = number(), debugSize > 0,
            skipNumbers(2)
        else { return nil }
        return take(4 * count)
    }

    private mutating func take(_ count: Int) -> ArraySlice<UInt8>? {
        guard count <= rest.count else { return nil }
        defer { rest = rest.dropFirst(count) }
        return rest.prefix(count)
    }

    private mutating func number() -> Int? {
        var number = 0
        for shift in stride(from: 0, to: 35, by: 7) {
            guard let byte = rest.popFirst() else { break }
            number |= Int(byte & 0x7f) << shift
            if byte < 0x80 { return number }
        }
        return nil
    }

    private mutating func skipNumbers(_ count: Int) -> Bool { (0..<count).allSatisfy { _ in number() != nil } }
}
