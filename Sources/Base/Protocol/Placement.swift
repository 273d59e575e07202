// Maps a key to its slot. All keys of a single-shard database have one slot, and all others have their hash slot.
//
// docs/internals/placement.md says how the nodes agree on these databases.

public struct Placement: Equatable, Sendable {
    /// Database 0 is always spread, because cluster clients compute its slots.
    public static var possibleDatabases: Range<Int> { 1..<DatabaseMask.sharedBit }
    public static var spread: Placement { Placement(DatabaseMask()) }

    /// The single-shard databases.
    public let databases: DatabaseMask

    /// Leaves out the databases that cannot be on one shard.
    public init(_ databases: DatabaseMask) {
        self.databases = DatabaseMask(rawValue: databases.rawValue & (.max >> 1) & ~1)
    }

    /// Returns the slot of all keys of a database; nil if the database is spread. Stored data depend on this formula.
    ///
    /// The low six bits choose the partition. The others are the reversed bits of the number, so that neighbouring
    /// databases are far apart.
    @inline(__always)
    public func slot(ofDatabase database: Int) -> Int? {
        guard databases.contains(DatabaseMask(database)) else { return nil }
        let pairs = (database & 0x03) << 4 | database & 0x0C | (database & 0x30) >> 4
        return ((pairs & 0x15) << 1 | (pairs & 0x2A) >> 1) << 8 | database
    }

    @inline(__always)
    public func slot(of key: Bytes, in database: Int) -> Int { slot(ofDatabase: database) ?? hashSlot(of: key) }

    /// The databases whose keys have other slots under `other`.
    public func difference(from other: Placement) -> DatabaseMask { databases.symmetricDifference(other.databases) }
}

/// A placement as a part of the data. Each change raises its version.
public struct PlacementRule: Comparable, Sendable {
    /// That of data without a record.
    public static var initial: PlacementRule { PlacementRule(.spread, version: 0) }
    /// A record looks like that of a transaction in format 2. So Redis skips it, and a node of 1.2 refuses its file.
    private static let recordPrefix = Array("apus-transaction".utf8) + [2]

    public let placement: Placement
    public let version: UInt32

    public init(_ placement: Placement, version: UInt32) {
        self.placement = placement
        self.version = version
    }

    /// Returns nil for other bytes than those of `encoded`.
    public init?(encoded bytes: some Collection<UInt8>) {
        guard bytes.count == 12 else { return nil }
        let databases = DatabaseMask(rawValue: bytes.dropFirst(4).reduce(0) { $0 << 8 | UInt64($1) })
        self.init(Placement(databases), version: bytes.prefix(4).reduce(0) { $0 << 8 | UInt32($1) })
        guard placement.databases == databases else { return nil }
    }

    public init?(record: Bytes) {
        guard record.count == Self.recordPrefix.count + 12, case let bytes = record.array,
            bytes.starts(with: Self.recordPrefix)
        else { return nil }
        self.init(encoded: bytes.suffix(12))
    }

    /// The version and the mask, in big-endian order.
    public var encoded: [UInt8] {
        (0..<4).map { UInt8(truncatingIfNeeded: version >> (24 - 8 * $0)) }
            + (0..<8).map { UInt8(truncatingIfNeeded: placement.databases.rawValue >> (56 - 8 * $0)) }
    }

    /// The form in logs and RDB files.
    public var record: [UInt8] { Self.recordPrefix + encoded }

    public static func < (one: Self, other: Self) -> Bool {
        (one.version, one.placement.databases.rawValue) < (other.version, other.placement.databases.rawValue)
    }
}
