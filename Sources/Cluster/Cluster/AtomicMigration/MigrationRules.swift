// Decides which slots may move atomically. The server moves the keys.

/// Slots that one command moves to one target.
public struct SlotExportRequest: Equatable, Sendable {
    public let ranges: SlotRanges
    public let target: NodeID
    /// Whether the target is known to check `TARGET id` in the request.
    public let checksOwnID: Bool
    public let runsRedis8: Bool
    /// The address or name of the target. The two ports are those for clients.
    public let host: String
    public let port: Int
    public let tlsPort: Int
}

/// The request of another node to move slots here.
public struct SlotImportRequest: Sendable {
    public let name: NodeID
    public let source: NodeID
    /// The node that the source expects at this address; nil if it has not told.
    public private(set) var target: NodeID?
    public let ranges: SlotRanges
}

/// The owner of the slots that this node is asked to import.
public struct SlotSource: Sendable {
    public enum Kind: Sendable {
        case apus
        case redis(InternalSecret)
        /// Valkey, or Redis before version 8.
        case other
    }

    public let id: NodeID
    public let kind: Kind
    /// The address or name of the node. The two ports are those for clients.
    public let host: String
    public let port: Int
    public let tlsPort: Int
}

enum MigrationRules {
    /// Reads the arguments of CLUSTER MIGRATESLOTS: `SLOTSRANGE start end … NODE id`, once or several times.
    ///
    /// - Parameter moving: the slots that are being moved from this node already.
    static func exportRequests(_ words: [String], moving: SlotSet, _ offers: Offers, _ core: ClusterCore)
        throws(ClusterError) -> [SlotExportRequest]
    {
        try checkMayMigrate(core)
        var moving = moving
        for offer in offers.slots { moving.formUnion(offer.slots) }
        var (rest, requests, requested) = (words[...], [SlotExportRequest](), SlotSet())
        while let word = rest.popFirst() {
            guard word.uppercased() == "SLOTSRANGE" else { throw .syntax }
            let ranges = try SlotRanges(taking: &rest)
            guard try owner(of: ranges, core) == .myself else { throw .slotsOfOtherNode }
            if let slot = moving.intersection(ranges.slots).first(where: { _ in true }) { throw .slotIsMoving(slot) }
            guard requested.intersection(ranges.slots).isEmpty else { throw .overlappingMigrations }
            requested.formUnion(ranges.slots)
            guard rest.popFirst()?.uppercased() == "NODE", let name = rest.popFirst() else { throw .syntax }
            guard let target = NodeID(name) else { throw .invalidNodeName(name) }
            guard let index = core.nodes.index(of: target) else { throw .unknownNodeName(name) }
            guard index != .myself else { throw .targetIsThisNode }
            try core.checkMayOwnSlots(index)
            let endpoint = core.nodes[index].endpoint
            requests.append(
                SlotExportRequest(
                    ranges: ranges,
                    target: target,
                    checksOwnID: core.nodes[index].hasIdentity,
                    runsRedis8: core.nodes[index].reported.internalSecret != nil,
                    host: endpoint.ip,
                    port: Int(endpoint.port),
                    tlsPort: Int(endpoint.tlsPort)
                )
            )
        }
        return requests
    }

    /// Reads the arguments of CLUSTER SYNCSLOTS ESTABLISH: `SOURCE id NAME name SLOTSRANGE start end …`.
    ///
    /// - Parameter moving: the slots that are being moved to this node already.
    static func importRequest(_ words: [String], moving: SlotSet, _ imports: SlotImports, _ core: ClusterCore)
        throws(ClusterError) -> SlotImportRequest
    {
        try checkMayMigrate(core)
        let request = try SlotImportRequest(words)
        guard request.target ?? core.myself.id == core.myself.id else { throw .otherTarget }
        guard let source = core.nodes.index(of: request.source) else { throw .unknownSource }
        guard try owner(of: request.ranges, core) == source else { throw .otherOwner }
        try core.checkMayOwnSlots(.myself)
        guard !moving.overlaps(request.ranges.slots), !imports.slots.overlaps(request.ranges.slots) else {
            throw .slotIsImported
        }
        return request
    }

    private static func checkMayMigrate(_ core: ClusterCore) throws(ClusterError) {
        guard core.myself.isPrimary else { throw .migrationOnReplica }
        guard !core.isYielding else { throw .migrationAfterRestart }
        guard !core.hasFailingNodesFile else { throw .cannotSave }
        guard core.slots.importing.isEmpty else { throw .manualImport }
        guard core.slots.migrating.isEmpty else { throw .manualExport }
    }

    private static func owner(of ranges: SlotRanges, _ core: ClusterCore) throws(ClusterError) -> NodeIndex {
        var common: NodeIndex?
        for slot in ranges.slots {
            guard let owner = core.slots.owner(of: slot) else { throw .slotWithoutOwner(slot) }
            guard common == nil || common == owner else { throw .severalOwners }
            common = owner
        }
        return common ?? .myself
    }

    // MARK: CLUSTER MIGRATION IMPORT, checked in the order of Redis 8.8

    /// Returns the node from which this one can import the slots.
    ///
    /// - Parameter moving: the slots that are being moved to this node already.
    static func source(of ranges: SlotRanges, moving: SlotSet, _ core: ClusterCore) throws(ClusterError) -> SlotSource {
        let owner = try taskOwner(of: ranges, moving: moving, core)
        guard owner != .myself else { throw .taskForOwnSlots }
        try core.checkMayOwnSlots(.myself)
        let (node, endpoint) = (core.nodes[owner], core.nodes[owner].endpoint)
        return SlotSource(
            id: node.id,
            kind: node.hasIdentity ? .apus : node.reported.internalSecret.map(SlotSource.Kind.redis) ?? .other,
            host: endpoint.ip,
            port: Int(endpoint.port),
            tlsPort: Int(endpoint.tlsPort)
        )
    }

    /// Checks the request of `target` for slots of this node.
    ///
    /// - Parameter moving: the slots that are being moved from this node already.
    static func exportRequest(
        for ranges: SlotRanges,
        to target: NodeID,
        moving: SlotSet,
        _ offers: Offers,
        _ core: ClusterCore
    ) throws(ClusterError) -> SlotExportRequest {
        guard try taskOwner(of: ranges, moving: SlotSet(), core) == .myself else { throw .taskForForeignSlots }
        guard let index = core.nodes.index(of: target), core.nodes[index].isPrimary else {
            throw .taskTargetNotPrimary(target)
        }
        return try exportRequests(["SLOTSRANGE"] + ranges.words + ["NODE", "\(target)"], moving: moving, offers, core)[
            0
        ]
    }

    private static func taskOwner(of ranges: SlotRanges, moving: SlotSet, _ core: ClusterCore) throws(ClusterError)
        -> NodeIndex
    {
        guard core.myself.isPrimary else { throw .taskOnReplica }
        guard !core.hasFailingNodesFile else { throw .cannotSave }
        guard core.slots.importing.isEmpty, core.slots.migrating.isEmpty else { throw .taskWithOpenSlots }
        var common: NodeIndex?
        for range in ranges.ranges {
            guard !range.contains(where: moving.contains) else { throw .overlappingTask(range) }
            for slot in range {
                guard let owner = core.slots.owner(of: slot) else { throw .taskSlotWithoutOwner(slot) }
                guard common == nil || common == owner else { throw .taskWithSeveralSources }
                common = owner
            }
        }
        return common ?? .myself
    }
}

extension SlotImportRequest {
    /// Reads `SOURCE id`, `NAME name`, `SLOTSRANGE start end …` and perhaps `TARGET id`, in any order.
    public init(_ words: [String]) throws(ClusterError) {
        var (rest, name, source, ranges) = (words[...], NodeID?.none, NodeID?.none, SlotRanges?.none)
        while let word = rest.popFirst() {
            switch word.uppercased() {
            case "SOURCE": source = try Self.id(&rest)
            case "TARGET": target = try Self.id(&rest)
            case "NAME": name = try Self.id(&rest)
            case "SLOTSRANGE": ranges = try SlotRanges(taking: &rest)
            default: throw .syntax
            }
        }
        guard let name, let source, let ranges else { throw .syntax }
        (self.name, self.source, self.ranges) = (name, source, ranges)
    }

    private static func id(_ words: inout ArraySlice<String>) throws(ClusterError) -> NodeID {
        guard let id = words.popFirst().flatMap({ NodeID($0) }) else { throw .syntax }
        return id
    }
}
