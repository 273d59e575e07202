// A large value as a snapshot receives it: first a description of the value, and then its elements in parts.

public import ApusProtocol

/// The properties of a large value at the moment of the snapshot.
public struct CopiedValue: Sendable {
    public let database: Int
    public let key: [UInt8]
    /// The expiry of the key, in Unix milliseconds.
    public let expiry: Int64?
    /// The idle time or the access frequency, if eviction uses it.
    public let access: SavedAccess?
    public let isBlessed: Bool
    public let type: ValueType
    /// The number of elements, or the length of a string in bytes.
    public let count: Int
    /// The number of nodes of a list, or of blocks of a stream.
    public let nodeCount: Int
    /// Whether the value is a hash or a set in which an element has an expiry.
    public let isVolatile: Bool
    /// The state and the groups of a stream. Nil for other types.
    public let stream: CopiedStream?

    /// Whether the parts must be written in the order of their positions.
    public var isOrdered: Bool { type == .list || type == .string || type == .stream }
}

/// The idle time or access frequency of a key, as an RDB file stores it.
public enum SavedAccess: Sendable {
    case idleSeconds(Int)
    case frequency(Int)
}

extension Keyspace {
    /// The idle time or access frequency to save with `entry`. Nil if the eviction policy uses neither.
    public func savedAccess(of entry: Entry) -> SavedAccess? {
        guard evictsByUse else { return nil }
        return recordsFrequency ? .frequency(frequency(entry)) : .idleSeconds(idleSeconds(entry))
    }
}

/// Some elements of a large value, packed into one buffer. Each element has this layout, with sizes in bytes:
///
///     1 … 10   size of the first text: seven bits in each byte, the lowest ones first; the bit 0x80 means that more
///              bytes follow
///     1 … 10   size of the second text
///     8        a number
///     …        the texts, except for huge ones, which are pinned instead
///
/// The number is the expiry of a field or member (−1: none), a score, or the form of a list's node. A string
/// consists of pieces, each with its bytes as the first text. `CopiedStream.swift` describes the parts of a stream.
public struct CopiedPart: Sendable {
    /// The position of the first node of a list, block or pending entry of a stream, or piece of a string. 0 for other
    /// types.
    public let position: Int
    /// The number of elements, nodes or pieces.
    public private(set) var count = 0
    private var bytes: [UInt8] = []
    /// The huge texts, in their order.
    private var pinned: [PinnedBytes] = []

    init(position: Int) { self.position = position }

    /// The memory of this part. Each pinned text counts with a fixed size, which limits the number of pins.
    public var byteCount: Int { bytes.count + pinned.count * PinnedBytes.leastByteCount }

    /// Huge texts must follow the rules of `PinnedBytes`.
    mutating func append(_ number: Int64, _ first: Bytes, _ second: Bytes) {
        append(size: first.count)
        append(size: second.count)
        unsafe withUnsafeBytes(of: number) { unsafe bytes.append(contentsOf: $0) }
        append(text: first)
        append(text: second)
        count += 1
    }

    private mutating func append(text: Bytes) {
        if let pin = PinnedBytes.pinIfHuge(text) { pinned.append(pin) } else { bytes.append(text) }
    }

    private mutating func append(size: Int) {
        var rest = size
        while rest > 0x7F {
            bytes.append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        bytes.append(UInt8(rest))
    }

    func forEach(_ body: (_ number: Int64, _ first: Bytes, _ second: Bytes) -> Void) {
        defer { withExtendedLifetime(pinned) {} }
        bytes.withBytes { bytes in
            var (offset, pins) = (0, pinned[...])
            func nextText(_ count: Int) -> Bytes {
                guard count < PinnedBytes.leastByteCount else { return pins.removeFirst().bytes }
                offset += count
                return bytes[offset - count..<offset]
            }
            while offset < bytes.count {
                let (firstCount, secondCount) = (Self.size(in: bytes, at: &offset), Self.size(in: bytes, at: &offset))
                let number = Int64(bitPattern: bytes.word64(at: offset))
                offset += 8
                body(number, nextText(firstCount), nextText(secondCount))
            }
        }
    }

    private static func size(in bytes: Bytes, at offset: inout Int) -> Int {
        var (size, shift) = (0, 0)
        while true {
            let byte = Int(bytes[offset])
            offset += 1
            size |= (byte & 0x7F) << shift
            guard byte > 0x7F else { return size }
            shift += 7
        }
    }

    // MARK: Reading

    /// Visits the fields of a hash.
    public func forEachField(_ body: (_ field: Bytes, _ value: Bytes, _ expiry: Int64?) -> Void) {
        forEach { number, field, value in body(field, value, number < 0 ? nil : number) }
    }

    /// Visits the pieces of a string.
    public func forEachPiece(_ body: (Bytes) -> Void) { forEach { _, piece, _ in body(piece) } }

    /// Visits the members of a set.
    public func forEachMember(_ body: (Bytes, _ expiry: Int64?) -> Void) {
        forEachField { member, _, expiry in body(member, expiry) }
    }

    /// Visits the members of a sorted set.
    public func forEachScore(_ body: (_ member: Bytes, _ score: Double) -> Void) {
        forEach { bits, member, _ in body(member, Double(bitPattern: UInt64(bitPattern: bits))) }
    }

    /// Visits the nodes of a list.
    public func forEachNode(_ body: (ListNodeContent) -> Void) {
        forEach { form, block, _ in ListNode.withContent(ofCopy: block, form: form, body) }
    }
}
