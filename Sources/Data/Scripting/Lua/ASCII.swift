// Treats bytes as ASCII characters, for the parsers of this target.

internal import ApusProtocol

extension UInt8 {
    var isDigit: Bool { self &- 0x30 < 10 }
    var isLowercase: Bool { self &- 0x61 < 26 }
    var isUppercase: Bool { self &- 0x41 < 26 }
    var isLetter: Bool { (self | 0x20).isLowercase }
    var isLineEnd: Bool { self == "\n" || self == "\r" }
    /// Whether LuaJIT accepts the byte in a name.
    var isInName: Bool { isLetter || isDigit || self == "_" || self >= 0x80 }

    @inline(__always)
    static func == (byte: UInt8, character: Unicode.Scalar) -> Bool { UInt32(byte) == character.value }
    @inline(__always)
    static func ~= (character: Unicode.Scalar, byte: UInt8) -> Bool { UInt32(byte) == character.value }
}

extension Bytes {
    /// Whether `text` begins at `offset`.
    func has(_ text: StaticString, at offset: Int) -> Bool {
        let text = unsafe Bytes(base: text.utf8Start, count: text.utf8CodeUnitCount)
        return text.count <= count - offset && self[offset..<offset + text.count].order(text) == 0
    }

    /// Returns the offset of the first `character` from `start` on.
    func firstOffset(of character: Unicode.Scalar, from start: Int = 0) -> Int? {
        (start..<count).first { self[$0] == character }
    }

    /// The bytes before the first zero byte. Redis treats some texts of scripts as C strings.
    var beforeZero: Bytes { self[0..<(firstOffset(of: "\0") ?? count)] }
}
