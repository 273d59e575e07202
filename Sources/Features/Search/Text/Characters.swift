// Reads UTF-8, and changes the case of letters. A byte that is not valid there counts as a character without a case.

internal import ApusProtocol
internal import CApusText

extension Bytes {
    /// The code of an invalid byte is this number plus its value.
    fileprivate static var invalidBase: UInt32 { 0x11_0000 }

    @inline(__always)
    func character(at offset: Int) -> (code: UInt32, byteCount: Int) {
        self[offset] < 0x80 ? (UInt32(self[offset]), 1) : longCharacter(at: offset)
    }

    private func longCharacter(at offset: Int) -> (code: UInt32, byteCount: Int) {
        var (parser, bytes) = (UTF8.ForwardParser(), (offset..<count).lazy.map { self[$0] }.makeIterator())
        guard case .valid(let encoded) = parser.parseScalar(from: &bytes) else {
            return (Self.invalidBase + UInt32(self[offset]), 1)
        }
        return (UTF8.decode(encoded).value, encoded.count)
    }

    @inline(__always)
    func forEachCharacter(_ body: (UInt32) -> Void) {
        var offset = 0
        while offset < count {
            let (code, byteCount) = character(at: offset)
            body(code)
            offset += byteCount
        }
    }

    var characters: [UInt32] {
        var codes: [UInt32] = []
        forEachCharacter { codes.append($0) }
        return codes
    }

    var isUTF8: Bool {
        var isValid = true
        forEachCharacter { if $0 >= Self.invalidBase { isValid = false } }
        return isValid
    }
}

extension UInt32 {
    @inline(__always)
    var lowered: UInt32 {
        self < 0x80 ? self &- 0x41 < 26 ? self | 0x20 : self : self < Bytes.invalidBase ? apus_lower(self) : self
    }

    /// Whether it is a character of Chinese, or of the Japanese syllables.
    var isIdeograph: Bool {
        switch self {
        case 0x3040...0x30FF, 0x3400...0x9FFF, 0xF900...0xFAFF, 0x2_0000...0x3_FFFF: true
        default: false
        }
    }

    var isWideSeparator: Bool { self >= 0x80 && self < Bytes.invalidBase && apus_is_separator(self) }
}

extension UInt8 {
    /// Whether the byte can be a part of a word: a letter, a digit, an underscore, or any byte outside of ASCII.
    @inline(__always)
    var isInWord: Bool { self >= 0x80 || (self | 0x20) &- 0x61 < 26 || isDigit || self == UInt8(ascii: "_") }
    @inline(__always) var isDigit: Bool { self &- 0x30 < 10 }
    var isSpace: Bool { self == 0x20 || self &- 9 < 5 }
}

extension [UInt8] {
    @inline(__always)
    mutating func append(character code: UInt32) {
        if code >= 0x80, let scalar = Unicode.Scalar(code) {
            self += scalar.utf8
        } else {
            append(UInt8(truncatingIfNeeded: code))
        }
    }

    var lowered: [UInt8] { converted(\.lowered) }
    var uppered: [UInt8] { converted { $0 < Bytes.invalidBase ? apus_upper($0) : $0 } }

    @inline(__always)
    private func converted(_ convert: (UInt32) -> UInt32) -> [UInt8] {
        var result: [UInt8] = []
        result.reserveCapacity(count)
        withBytes { $0.forEachCharacter { result.append(character: convert($0)) } }
        return result
    }
}

extension ArraySlice<UInt8> {
    var trimmed: Self {
        var rest = drop(while: \.isSpace)
        while rest.last?.isSpace == true { rest.removeLast() }
        return rest
    }
}
