// Numbers that are stored as their distances from the least one, each with the same number of bits.

internal import ApusProtocol

/// It is valid as long as its bytes.
struct PackedNumbers {
    /// It is stored as a varint and a byte.
    struct Head {
        fileprivate let least: Int
        fileprivate let bitCount: Int

        @inline(__always)
        init(_ bytes: Bytes, at offset: inout Int) {
            least = bytes.varint(at: &offset)
            bitCount = Int(bytes[offset])
            offset &+= 1
        }

        init(of numbers: Span<UInt32>) {
            var (least, greatest) = (numbers[0], numbers[0])
            for place in numbers.indices {
                least = min(least, numbers[place])
                greatest = max(greatest, numbers[place])
            }
            self.least = Int(least)
            bitCount = 32 - (greatest - least).leadingZeroBitCount
        }

        func write(to buffer: ByteBuffer) {
            buffer.append(varint: least)
            buffer.append(byte: UInt8(bitCount))
        }

        func pack(_ numbers: Span<UInt32>, into buffer: ByteBuffer) {
            guard bitCount > 0 else { return }
            var (bits, count) = (0, 0)
            for place in numbers.indices {
                bits = bits | (Int(numbers[place]) &- least) &<< count
                count &+= bitCount
                while count >= 8 {
                    buffer.append(byte: UInt8(truncatingIfNeeded: bits))
                    bits >>= 8
                    count &-= 8
                }
            }
            if count > 0 { buffer.append(byte: UInt8(truncatingIfNeeded: bits)) }
        }
    }

    /// So many bytes must follow the numbers, because whole words are read.
    static let padding = 8

    private let head: Head
    private let bytes: Bytes

    /// Moves `offset` past the numbers.
    @inline(__always)
    init(_ head: Head, count: Int, in bytes: Bytes, at offset: inout Int) {
        self.head = head
        self.bytes = bytes[offset..<bytes.count]
        offset &+= (count &* head.bitCount &+ 7) >> 3
    }

    var areEqual: Bool { head.bitCount == 0 }

    subscript(place: Int) -> Int {
        @inline(__always) get {
            let bit = place &* head.bitCount
            let word = Int(truncatingIfNeeded: bytes.word64(at: bit >> 3) &>> UInt64(truncatingIfNeeded: bit & 7))
            return head.least &+ word & (1 &<< head.bitCount &- 1)
        }
    }
}
