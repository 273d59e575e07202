// One setting, user, role, library or definition that all members share, with the version that orders its changes.

package import ApusCluster
internal import ApusProtocol

/// The name of a shared entry.
public struct SharedKey: Hashable, Comparable, Sendable {
    /// A node stores and passes on kinds that it does not know, so that later versions can add some.
    public struct Kind: Hashable, Sendable {
        let rawValue: UInt8

        public static let setting = Kind(rawValue: 0)
        public static let user = Kind(rawValue: 1)
        public static let library = Kind(rawValue: 2)
        /// The definition of an index.
        public static let definition = Kind(rawValue: 3)
        public static let role = Kind(rawValue: 4)
        /// A `RecoveryRecord`.
        package static let recovery = Kind(rawValue: 5)
    }

    public let kind: Kind
    public let name: [UInt8]

    public init(_ kind: Kind, _ name: [UInt8]) { (self.kind, self.name) = (kind, name) }

    public static func < (left: SharedKey, right: SharedKey) -> Bool {
        left.kind == right.kind
            ? left.name.lexicographicallyPrecedes(right.name) : left.kind.rawValue < right.kind.rawValue
    }
}

/// Orders the changes of an entry. The greater version stays on all nodes.
public struct SharedVersion: Hashable, Comparable, Sendable {
    /// Greater than all counters that the node knew, and at least its time in milliseconds.
    let counter: UInt64
    package let node: NodeID
    /// Covers the key and the value. It orders two changes of a node that has lost its file, and reused a counter.
    let checksum: UInt64

    public static func < (left: SharedVersion, right: SharedVersion) -> Bool {
        (left.counter, left.node, left.checksum) < (right.counter, right.node, right.checksum)
    }
}

public struct SharedEntry: Equatable, Sendable {
    public let key: SharedKey
    /// Nil for a tombstone, which keeps older versions from coming back.
    public let value: [UInt8]?
    public let version: SharedVersion

    init(_ key: SharedKey, value: [UInt8]?, counter: UInt64, node: NodeID) {
        var checksum = CRC64()
        let head: [UInt8] = [1, key.kind.rawValue, value == nil ? 0 : 1] + key.name
        for part in [head, value ?? []] { part.withBytes { checksum.update(with: $0) } }
        (self.key, self.value) = (key, value)
        version = SharedVersion(counter: counter, node: node, checksum: checksum.value)
    }

    /// The bytes that count for the limits.
    var byteCount: Int { key.name.count + (value?.count ?? 0) }

    /// The share of this entry in the digest of a table.
    var fingerprint: UInt64 {
        [version.counter, version.node.prefix, version.checksum].reduce(0) { hash, word in
            var mixer = SeededGenerator(seed: hash ^ word)
            return mixer.next()
        }
    }
}

/// The result of applying one version of an entry on this node.
public struct SharedOutcome: Equatable, Sendable {
    let key: SharedKey
    let version: SharedVersion
    /// Nil if the entry is in force.
    public var failure: String?

    public init(of entry: SharedEntry, failure: String? = nil) {
        (key, version, self.failure) = (entry.key, entry.version, failure)
    }
}
