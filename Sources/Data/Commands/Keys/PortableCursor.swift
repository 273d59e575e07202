// The cursors of the gateway, which stay valid when another node takes over, and have at most the 14 digits that Lua
// prints of a number.
//
//     SCAN                     upper tag (1 to 180)   at target (1 bit)   lower tag (7)   position (17)   slot (14)
//     HSCAN, SSCAN and ZSCAN   position   tag (20 bits)
//
// A position depends on the hash seed of its node, for which the tag stands. A node that finds a foreign tag begins the
// slot or the collection again. So elements can repeat, but none is missed.
//
// Version 1.2 has the slot and the bit "at target" in the same places, and takes the upper tag for the whole one. So each
// version routes the cursors of the other, and finds their tags foreign.

internal import ApusKeyspace
public import ApusProtocol

/// The state of a slot on this node, as a scan needs it.
public enum SlotPresence: Sendable {
    case served
    /// The slot moves key by key, and this node is its source.
    case migrating
    case importing
    case absent
}

public struct PortableCursor {
    /// A scan counts at the highest bit first. So in a larger table, a step goes on for a few buckets until its position fits.
    private static let positionLimit: UInt64 = 1 << 17
    /// The upper part is never 0, and keeps the cursor below 10¹⁴.
    private static let tags: Range<UInt64> = (1 << 7)..<(181 << 7)

    public private(set) var slot: Int
    /// Whether the scan has finished the source of a slot that moves key by key, and goes on at its target.
    public private(set) var isAtTarget: Bool
    private var position: UInt64
    /// 0 if no node has begun the slot.
    private var tag: UInt64

    /// An invalid text gives the first slot, whose owner replies with the error.
    ///
    /// - Parameter databaseSlot: the only slot of a single-shard database.
    public init(_ text: Bytes, databaseSlot: Int? = nil) {
        self.init(number: ScanCursor(text)?.number ?? 0)
        confine(to: databaseSlot)
    }

    init(number: UInt64) {
        slot = Int(number & 0x3FFF)
        position = number >> 14 & (Self.positionLimit - 1)
        isAtTarget = number >> 38 & 1 == 1
        tag = (number >> 39) << 7 | number >> 31 & 0x7F
    }

    var number: UInt64 {
        guard slot < slotCount else { return 0 }
        assert(position < Self.positionLimit)
        let tagBits: UInt64 = (tag >> 7) << 39 | (tag & 0x7F) << 31
        return tagBits | (isAtTarget ? 1 << 38 : 0) | position << 14 | UInt64(slot)
    }

    /// The slots that a step between two cursors has completed.
    static func slots(from first: UInt64, to next: UInt64) -> Range<Int> {
        let end = next == 0 ? slotCount : Self(number: next).slot
        return min(Self(number: first).slot, end)..<end
    }

    /// Whether the last node has stopped because another one has the next keys.
    public var isBetweenShards: Bool { tag == 0 && number != 0 }

    private mutating func confine(to databaseSlot: Int?) {
        if let databaseSlot, slot != databaseSlot { self = Self(number: UInt64(databaseSlot)) }
    }

    /// Visits about `count` keys, and moves the cursor past them. This node must have its slot.
    mutating func advance(by count: Int, _ call: Call, _ visit: (Entry) -> Void) {
        let databaseSlot = call.databaseSlot
        confine(to: databaseSlot)
        let (ownTag, first) = (call.seedTag(in: Self.tags), slot)
        if tag != ownTag {
            position = 0
            tag = ownTag
        }
        var (keysLeft, bucketsLeft) = (count, min(count, .max / 10) * 10)
        while slot < slotCount {
            let presence = call.host.presence(ofSlot: slot)
            guard slot == first || presence == .served || presence == .migrating else { return tag = 0 }
            guard keysLeft > 0 && bucketsLeft > 0 || position >= Self.positionLimit else { return }
            isAtTarget = presence == .importing
            position = call.keyspace(ofSlot: slot).scan(slot: slot, of: call.database, at: position) { entry in
                keysLeft -= 1
                visit(entry)
            }
            if position != 0 {
                bucketsLeft -= 1
            } else if presence == .migrating {
                return (isAtTarget, tag) = (true, 0)
            } else {
                slot = databaseSlot == nil ? slot + 1 : slotCount
                isAtTarget = false
            }
        }
    }
}

extension Call {
    /// A number that is equal on nodes that hash keys in the same way.
    func seedTag(in range: Range<UInt64>) -> UInt64 {
        Array("fingerprint".utf8).withBytes { range.lowerBound + key(of: $0).hash >> 16 % UInt64(range.count) }
    }

    /// Runs one step of a scan of elements, with the cursors of the gateway if the call comes from there.
    func scanPortably(from cursor: UInt64, _ step: (UInt64) -> UInt64) -> UInt64 {
        guard host.isRouted else { return step(cursor) }
        let tag = seedTag(in: 1..<1 << 20)
        let next = step(cursor & 0xF_FFFF == tag ? cursor >> 20 : 0)
        return next == 0 ? 0 : next << 20 | tag
    }
}
