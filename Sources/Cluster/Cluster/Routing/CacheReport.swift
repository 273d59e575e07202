// Each node announces its `cache-databases`. A database is a cache only while all members agree, so one outdated file
// cannot take a promise away.

internal import ApusProtocol

extension PingExtension {
    private static let cachesType: UInt16 = 0x4155

    /// The mask, with its most significant byte first.
    static func caches(_ caches: DatabaseMask) -> PingExtension {
        .unknown(type: cachesType, content: (0..<8).map { UInt8(truncatingIfNeeded: caches.rawValue >> (56 - 8 * $0)) })
    }

    fileprivate var caches: DatabaseMask? {
        guard case .unknown(Self.cachesType, let content) = self, content.count == 8 else { return nil }
        return DatabaseMask(rawValue: content.reduce(0) { $0 << 8 | UInt64($1) })
    }
}

extension ClusterCore {
    /// The databases that all members take for caches. A failed member does not count, because it cannot change its mind.
    var cacheDatabases: DatabaseMask {
        nodes.indices.reduce(configuration.cacheDatabases) { caches, index in
            index == .myself || nodes[index].isInHandshake || nodes[index].isFailed
                ? caches : caches.intersection(nodes[index].reported.caches)
        }
    }

    mutating func noteChangeOfLivingMembers() { if !configuration.cacheDatabases.isEmpty { schedule(.slotMap) } }

    /// Applies the extensions of a heartbeat. A node without caches sends none for them.
    mutating func noteCaches(in extensions: [PingExtension], of sender: NodeIndex) {
        // A sender leaves out its placement and its caches until it knows the level of this node.
        let isOlder = nodes[sender].reported.featureLevel?.supports(.cacheDatabases) == false
        guard isOlder || extensions.contains(where: { PlacementReport($0) != nil }) else { return }
        let caches = extensions.lazy.compactMap(\.caches).first ?? []
        if exchange(&nodes[sender].reported.caches, with: caches) != caches { schedule(.slotMap) }
    }
}
