// The idle times or frequencies of a transaction's drafts.
//
// A commit applies the logged effects, which touch the keys more or less often than the calls did, and lack the options
// IDLETIME and FREQ of RESTORE. So the keys then get the access bits of their drafts.

public struct DraftAccesses: Sendable {
    private var bits: [StoredKey: UInt64] = [:]

    public init() {}

    /// The partitions of the keys must be locked.
    public func apply(in keyspace: (Key) -> Keyspace) {
        for (key, access) in bits { key.withKey(keyspace).storedEntry(of: key)?.access = access }
    }

    subscript(key: StoredKey) -> UInt64? {
        get { bits[key] }
        set { bits[key] = newValue }
    }
}
