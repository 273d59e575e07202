// Writes elements of a listpack: a head, the content, and in the full form their length.

internal import ApusProtocol

/// An element that will be written into a listpack, with its encoded size.
struct ListpackElement {
    private let value: StringValue
    /// The size of head and content. This is the whole element, except in the form `.full`.
    private let contentByteCount: Int

    init(_ text: Bytes) { self.init(parseInteger(text).map(StringValue.integer) ?? .bytes(text)) }

    init(_ number: Int64) { self.init(.integer(number)) }

    /// - Parameter value: the text of an integer must be passed as `.integer`.
    init(_ value: StringValue) {
        self.value = value
        contentByteCount =
            switch value {
            case .integer(0...127): 1
            case .integer(-4096...4095): 2
            case .integer(-1 << 15..<1 << 15): 3
            case .integer(-1 << 23..<1 << 23): 4
            case .integer(-1 << 31..<1 << 31): 5
            case .integer: 9
            case .bytes(let bytes): bytes.count + (bytes.count < 64 ? 1 : bytes.count < 4096 ? 2 : 5)
            }
    }

    @inline(__always)
    func byteCount(in form: Listpack.Form) -> Int {
        form == .full ? contentByteCount + Listpack.backLengthByteCount(contentByteCount) : contentByteCount
    }

    @unsafe
    func write(to destination: UnsafeMutableRawPointer, in form: Listpack.Form) {
        switch value {
        case .integer(let number): unsafe write(number, to: destination)
        case .bytes(let bytes): unsafe write(bytes, to: destination)
        }
        if form == .full { unsafe Listpack.writeBackLength(contentByteCount, to: destination + contentByteCount) }
    }

    @unsafe
    private func write(_ number: Int64, to destination: UnsafeMutableRawPointer) {
        let bits = UInt64(bitPattern: number)
        switch contentByteCount {
        case 1: unsafe destination.storeBytes(of: UInt8(truncatingIfNeeded: bits), as: UInt8.self)
        case 2:
            let word = UInt16(truncatingIfNeeded: bits) & 0x1FFF | 0xC000
            unsafe destination.storeBytes(of: word.bigEndian, as: UInt16.self)
        default:
            // The heads from 0xF1 on stand for 2, 3, 4 or 8 bytes.
            let width = contentByteCount - 1
            let head: UInt8 = width == 8 ? 0xF4 : 0xEF + UInt8(width)
            unsafe destination.storeBytes(of: head, as: UInt8.self)
            unsafe withUnsafeBytes(of: bits.littleEndian) {
                unsafe (destination + 1).copyMemory(from: $0.baseAddress!, byteCount: width)
            }
        }
    }

    @unsafe
    private func write(_ bytes: Bytes, to destination: UnsafeMutableRawPointer) {
        let count = bytes.count
        if count < 64 {
            unsafe destination.storeBytes(of: 0x80 | UInt8(count), as: UInt8.self)
        } else if count < 4096 {
            unsafe destination.storeBytes(of: (0xE000 | UInt16(count)).bigEndian, as: UInt16.self)
        } else {
            unsafe destination.storeBytes(of: 0xF0, as: UInt8.self)
            unsafe destination.storeBytes(of: UInt32(count).littleEndian, toByteOffset: 1, as: UInt32.self)
        }
        unsafe (destination + contentByteCount - count).copyMemory(from: bytes.base, byteCount: count)
    }
}

extension Listpack {
    /// Creates a bare listpack; nil if it would be too large.
    init?(of elements: [ListpackElement], memory: Memory) {
        let byteCount = elements.reduce(Self.headerByteCount) { $0 + $1.byteCount(in: .bare) }
        guard byteCount < Self.greatestByteCount / 2 else { return nil }  // The full form is at most twice as large.
        unsafe self.init(.bare, in: memory.allocate(byteCount), byteCount: byteCount, count: elements.count)
        var offset = Self.headerByteCount
        for element in elements {
            unsafe element.write(to: base + offset, in: .bare)
            offset += element.byteCount(in: .bare)
        }
    }

    /// The size of the length after an element whose head and content have `byteCount` bytes. The limits are those of
    /// Redis 7.0: 16383, for example, takes three bytes although it would fit into two.
    @inline(__always)
    static func backLengthByteCount(_ byteCount: Int) -> Int {
        if byteCount <= 127 { return 1 }
        if byteCount < 16383 { return 2 }
        if byteCount < 2_097_151 { return 3 }
        return byteCount < 268_435_455 ? 4 : 5
    }

    /// The size that Redis 8.8 and Valkey 9.1 use, which is one less at each limit. Every server fails on the other size.
    static func shortestBackLengthByteCount(_ byteCount: Int) -> Int {
        (Int.bitWidth - byteCount.leadingZeroBitCount + 6) / 7
    }

    @unsafe @inline(__always)
    static func writeBackLength(_ byteCount: Int, to destination: UnsafeMutableRawPointer) {
        guard byteCount > 127 else { return unsafe destination.storeBytes(of: UInt8(byteCount), as: UInt8.self) }
        unsafe writeBackLength(byteCount, width: backLengthByteCount(byteCount), to: destination)
    }

    @unsafe
    static func writeBackLength(_ byteCount: Int, width: Int, to destination: UnsafeMutableRawPointer) {
        var rest = byteCount
        for position in stride(from: width - 1, through: 0, by: -1) {
            let byte = UInt8(rest & 0x7F) | (position == 0 ? 0 : 0x80)
            unsafe destination.storeBytes(of: byte, toByteOffset: position, as: UInt8.self)
            rest >>= 7
        }
    }
}
