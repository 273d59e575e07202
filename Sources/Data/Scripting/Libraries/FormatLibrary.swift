// `string.format` and `tonumber` of Lua 5.1, which leaves numbers to the C library. LuaJIT has its own rules: it rounds
// ties upwards, reads binary numbers, and lets `%s` take any value.
//
// Source: the Lua 5.1 manual, and the replies of Redis 8.8 and Valkey 9.1.

internal import ApusProtocol
internal import CApusLua
internal import Glibc

enum FormatLibrary {
    static func push(on machine: LuaMachine) { machine.pushLibrary(["format": format, "tonumber": toNumber]) }

    private static func format(_ machine: LuaMachine, _ stack: LuaStack) throws(LuaError) -> Int {
        let (format, argumentCount) = (try stack.stringArgument(1), stack.count)
        try machine.step(format.count)
        try machine.pushString(on: stack) { output throws(LuaError) in
            var (offset, position) = (0, 1)
            while let percent = format.firstOffset(of: "%", from: offset) {
                output.append(format[offset..<percent])
                guard !format.has("%%", at: percent) else {
                    output.append("%")
                    offset = percent + 2
                    continue
                }
                position += 1
                guard position <= argumentCount else { throw .argument(position, "no value") }
                let conversion = try Conversion(format[percent..<format.count])
                let start = output.count
                try conversion.write(position, of: stack, to: output)
                try machine.step(output.count - start)
                offset = percent + conversion.byteCount
            }
            output.append(format[offset..<format.count])
        }
        return 1
    }

    private static func toNumber(_: LuaMachine, _ stack: LuaStack) throws(LuaError) -> Int {
        let (text, base) = (try stack.stringArgument(1), try stack.integerArgument(2, or: 10))
        guard (2...36).contains(base) else { throw .argument(2, "base out of range") }
        // Lua ends each string with a zero byte.
        let start = unsafe text.base.assumingMemoryBound(to: CChar.self)
        var end: UnsafeMutablePointer<CChar>?
        let number = unsafe base == 10 ? strtod(start, &end) : Double(strtoul(start, &end, Int32(base)))
        let count = Int(bitPattern: end) - Int(bitPattern: start)
        let rest = text[count..<text.count].beforeZero
        let isWhole = count > 0 && (0..<rest.count).allSatisfy { isspace(Int32(rest[$0])) != 0 }
        if isWhole { stack.push(number) } else { stack.pushNil() }
        return 1
    }
}

/// A part of a format, such as `%-5.2f`.
private struct Conversion {
    /// The text before the letter.
    private let head: Bytes
    private let letter: UInt8
    private var isLeftAligned = false
    private var width = 0
    private var precision: Int?

    var byteCount: Int { head.count + 1 }

    /// - Parameter text: the rest of the format, from the percent sign on.
    init(_ text: Bytes) throws(LuaError) {
        var offset = 1
        var byte: UInt8 { offset < text.count ? text[offset] : 0 }
        func readNumber() -> Int {
            var number = 0
            for _ in 0..<2 where byte.isDigit {
                number = 10 * number + Int(byte & 15)
                offset += 1
            }
            return number
        }
        while byte == "-" || byte == "+" || byte == " " || byte == "#" || byte == "0" {
            if byte == "-" { isLeftAligned = true }
            offset += 1
        }
        guard offset <= 6 else { throw .text("invalid format (repeated flags)") }
        width = readNumber()
        if byte == "." {
            offset += 1
            precision = readNumber()
        }
        guard !byte.isDigit else { throw .text("invalid format (width or precision too long)") }
        (head, letter) = (text[0..<offset], byte)
    }

    func write(_ position: Int, of stack: LuaStack, to output: ReplyBuffer) throws(LuaError) {
        switch letter {
        case "s" where stack.kind(at: position) == .number:
            try stack.numberArgument(position).withLuaText { write($0, to: output) }
        case "s": write(try stack.stringArgument(position), to: output)
        case "q": Self.quote(try stack.stringArgument(position), to: output)
        case "d" where head.count == 1:
            try stack.numberArgument(position).truncated.description.utf8.forEach { output.append(byte: $0) }
        case "d", "i", "o", "u", "x", "X": write(try stack.numberArgument(position), isLong: true, to: output)
        case "c", "e", "E", "f", "g", "G": write(try stack.numberArgument(position), isLong: false, to: output)
        default: throw .text("invalid option '%\(letter == 0 ? "" : String(Unicode.Scalar(letter)))' to 'format'")
        }
    }

    /// Lua passes strings below 100 bytes through C, where they end at a zero byte.
    private func write(_ string: Bytes, to output: ReplyBuffer) {
        guard precision != nil || string.count < 100 else { return output.append(string) }
        let text = string[0..<min(string.count, precision ?? .max)].beforeZero
        if isLeftAligned { output.append(text) }
        for _ in 0..<max(0, width - text.count) { output.append(" ") }
        if !isLeftAligned { output.append(text) }
    }

    private func write(_ number: Double, isLong: Bool, to output: ReplyBuffer) {
        let (capacity, longestFormat) = (APUS_LUA_CONVERSION_CAPACITY, 16)
        unsafe withUnsafeTemporaryAllocation(of: CChar.self, capacity: capacity + longestFormat) { buffer in
            let text = unsafe buffer.baseAddress.unsafelyUnwrapped
            let (format, letter) = unsafe (text + capacity, CChar(truncatingIfNeeded: letter))
            unsafe format.initialize(repeating: 0, count: longestFormat)
            unsafe head.copy(to: format)
            if isLong { unsafe format[head.count] = CChar(UInt8(ascii: "l")) }
            unsafe format[head.count + (isLong ? 1 : 0)] = letter
            let count = unsafe Int(apus_lua_convert(text, format, letter, number))
            output.append(unsafe Bytes(base: text, count: count).beforeZero)
        }
    }

    private static func quote(_ string: Bytes, to output: ReplyBuffer) {
        output.append("\"")
        for index in 0..<string.count {
            switch string[index] {
            case "\r": output.append("\\r")
            case "\0": output.append("\\000")
            case let byte:
                if byte == "\"" || byte == "\\" || byte == "\n" { output.append("\\") }
                output.append(byte: byte)
            }
        }
        output.append("\"")
    }
}
