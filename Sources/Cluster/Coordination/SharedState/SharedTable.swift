// The newest known version of each shared entry. Tables that have seen the same entries are equal, in any order.
//
// The file has the line "apus shared state 1", a list of entries (`SharedCoding`), and a CRC-64 of all that.

internal import ApusProtocol

public struct SharedTable: Equatable, Sendable {
    public static let nameByteLimit = 256
    /// The limit for the names and values of one change.
    public static let changeByteLimit = 1 << 20
    /// These two limit new changes. Entries of other nodes are always merged, or the tables could stay different.
    public static let byteLimit = 8 << 20
    public static let entryLimit = 10_000

    static let signature = Array("apus shared state 1\n".utf8)
    private static let recentChangeLimit = 32

    private var byKey: [SharedKey: SharedEntry] = [:]
    /// Equal for equal tables, and 0 for the empty one.
    public private(set) var digest: UInt64 = 0
    private(set) var byteCount = 0
    private(set) var greatestCounter: UInt64 = 0
    /// The last changes, each with the digest before it.
    private var recentChanges: [(formerDigest: UInt64, key: SharedKey)] = []

    public init() {}

    public static func == (one: SharedTable, other: SharedTable) -> Bool { one.byKey == other.byKey }

    public var isEmpty: Bool { byKey.isEmpty }
    /// The number of entries, including tombstones.
    public var count: Int { byKey.count }
    /// All entries, oldest first.
    public var entries: [SharedEntry] { Self.sorted(byKey.values) }
    var versions: [SharedKey: SharedVersion] { byKey.mapValues(\.version) }

    /// The values of all entries of a kind by their names, with nil for a tombstone.
    public func values(of kind: SharedKey.Kind) -> [[UInt8]: [UInt8]?] {
        Dictionary(uniqueKeysWithValues: byKey.values.filter { $0.key.kind == kind }.map { ($0.key.name, $0.value) })
    }

    public subscript(key: SharedKey) -> SharedEntry? { byKey[key] }

    /// The entries that have changed since the table had this digest, oldest first; nil if that is too long ago.
    package func entries(since former: UInt64) -> [SharedEntry]? {
        guard former != digest else { return [] }
        guard let start = recentChanges.lastIndex(where: { $0.formerDigest == former }) else { return nil }
        return Self.sorted(Set(recentChanges[start...].map(\.key)).compactMap { byKey[$0] })
    }

    private static func sorted(_ entries: some Sequence<SharedEntry>) -> [SharedEntry] {
        entries.sorted { ($0.version, $0.key) < ($1.version, $1.key) }
    }

    /// Stores the entries that are newer than the present ones. Returns whether there were any.
    @discardableResult
    package mutating func merge(_ entries: [SharedEntry]) -> Bool {
        var hasChanged = false
        for entry in entries {
            let former = byKey[entry.key]
            guard former.map({ $0.version < entry.version }) ?? true else { continue }
            byKey[entry.key] = entry
            if recentChanges.count == Self.recentChangeLimit { recentChanges.removeFirst() }
            recentChanges.append((digest, entry.key))
            digest ^= (former?.fingerprint ?? 0) ^ entry.fingerprint
            byteCount += entry.byteCount - (former?.byteCount ?? 0)
            greatestCounter = max(greatestCounter, entry.version.counter)
            hasChanged = true
        }
        return hasChanged
    }

    // MARK: The file

    public var file: [UInt8] { Self.file { $0.write(entries) } }

    /// Puts the signature and the checksum around a list of entries.
    static func file(writingEntries write: (inout WireWriter) -> Void) -> [UInt8] {
        var writer = WireWriter(after: signature)
        write(&writer)
        writer.fixed(writer.bytes.withBytes { CRC64.checksum(of: $0) }, .bigEndian)
        return writer.bytes
    }

    /// Nil if the file is damaged, or has another format.
    public init?(file: [UInt8]) {
        let checksum = Array(file.dropLast(8)).withBytes { CRC64.checksum(of: $0) }
        let entries = try? WireReader.reading(file) { reader in
            guard try reader.raw(count: Self.signature.count).array == Self.signature else { throw MalformedMessage() }
            let entries = try reader.entries()
            guard try reader.fixed(.bigEndian) == checksum, reader.isAtEnd else { throw MalformedMessage() }
            return entries
        }
        guard let entries else { return nil }
        merge(entries)
    }
}
