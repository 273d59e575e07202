// Decides which slots may move atomically, and changes their owner at the end. `Server/Migration` moves the keys.
//
// Among nodes of Apus, a majority decides (`ClusterState+Offers`, `ClusterState+Imports`). This file has the rules of
// Valkey, for other clusters. The target takes the slots with the greatest epoch that it knows or a new one, without a
// vote. The source has allowed this before (`grant`), and therefore accepts the target's claim even if the source's
// epoch has become greater in the meantime. Otherwise both nodes would claim the slots.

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

extension ClusterState {
    /// Reads the arguments of CLUSTER MIGRATESLOTS: `SLOTSRANGE start end … NODE id`, once or several times.
    ///
    /// - Parameter moving: the slots that are being moved from this node already.
    public func exportRequests(_ words: [String], moving: SlotSet) throws(ClusterError) -> [SlotExportRequest] {
        try checkMayMigrate()
        var moving = moving
        for offer in offers.slots { moving.formUnion(offer.slots) }
        var (rest, requests, requested) = (words[...], [SlotExportRequest](), SlotSet())
        while let word = rest.popFirst() {
            guard word.uppercased() == "SLOTSRANGE" else { throw .syntax }
            let ranges = try SlotRanges(taking: &rest)
            guard try owner(of: ranges) == .myself else { throw .slotsOfOtherNode }
            if let slot = moving.intersection(ranges.slots).first(where: { _ in true }) { throw .slotIsMoving(slot) }
            guard requested.intersection(ranges.slots).isEmpty else { throw .overlappingMigrations }
            requested.formUnion(ranges.slots)
            guard rest.popFirst()?.uppercased() == "NODE", let name = rest.popFirst() else { throw .syntax }
            guard let target = NodeID(name) else { throw .invalidNodeName(name) }
            guard let index = nodes.index(of: target) else { throw .unknownNodeName(name) }
            guard index != .myself else { throw .targetIsThisNode }
            try checkMayOwnSlots(index)
            let endpoint = nodes[index].endpoint
            requests.append(
                SlotExportRequest(
                    ranges: ranges,
                    target: target,
                    checksOwnID: nodes[index].hasIdentity,
                    runsRedis8: nodes[index].internalSecret != nil,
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
    public func importRequest(_ words: [String], moving: SlotSet) throws(ClusterError) -> SlotImportRequest {
        try checkMayMigrate()
        let request = try SlotImportRequest(words)
        guard request.target ?? myself.id == myself.id else { throw .otherTarget }
        guard let source = nodes.index(of: request.source) else { throw .unknownSource }
        guard try owner(of: request.ranges) == source else { throw .otherOwner }
        try checkMayOwnSlots(.myself)
        guard !moving.overlaps(request.ranges.slots), !imports.slots.overlaps(request.ranges.slots) else {
            throw .slotIsImported
        }
        return request
    }

    private func checkMayMigrate() throws(ClusterError) {
        guard myself.isPrimary else { throw .migrationOnReplica }
        guard !isYielding else { throw .migrationAfterRestart }
        guard slots.importing.isEmpty else { throw .manualImport }
        guard slots.migrating.isEmpty else { throw .manualExport }
    }

    private func owner(of ranges: SlotRanges) throws(ClusterError) -> NodeIndex {
        var common: NodeIndex?
        for slot in ranges.slots {
            guard let owner = slots.owner(of: slot) else { throw .slotWithoutOwner(slot) }
            guard common == nil || common == owner else { throw .severalOwners }
            common = owner
        }
        return common ?? .myself
    }

    // MARK: Changing the owner

    /// Lets this node accept a claim of `target` to these slots, whatever the epoch of the claim, until `endGrant`.
    public mutating func grant(_ granted: SlotSet, to target: NodeID) {
        grants[target, default: SlotSet()].formUnion(granted)
    }

    /// Revokes a `grant`. If the target has not taken the slots, this node keeps them with a new epoch.
    ///
    /// The target may have taken the slots and crashed before it could tell any node. The new epoch is meant to outrank
    /// the target's claim after its restart.
    public mutating func endGrant(of granted: SlotSet, to target: NodeID, at now: Instant) {
        guard let present = grants[target], !present.intersection(granted).isEmpty else { return }
        let left = present.subtracting(granted)
        grants[target] = left.isEmpty ? nil : left
        guard myself.isPrimary, !myself.slots.intersection(granted).isEmpty else { return }
        self.now = now
        outrunUnknownEpoch()
        log(.notice, "This node keeps the slots \(granted), with epoch \(myself.configEpoch)")
        deferred.pongBroadcast = true
    }

    func isGranted(_ slot: Int, to claimant: NodeIndex) -> Bool {
        !grants.isEmpty && grants[nodes[claimant].id]?.contains(slot) ?? false
    }

    /// Makes this node the owner of slots whose keys it has got from `source`.
    public mutating func take(_ taken: SlotSet, from source: NodeID, at now: Instant) throws(ClusterError) {
        self.now = now
        guard myself.isPrimary else { throw .migrationOnReplica }
        guard let source = nodes.index(of: source), nodes[source].slots.intersection(taken) == taken else {
            throw .otherOwner
        }
        _ = bumpEpochWithoutConsensus()
        log(
            .notice,
            "This node takes the slots \(taken) from node \(nodes[source].id), with epoch \(myself.configEpoch)"
        )
        for slot in taken { setOwner(of: slot, to: .myself) }
        deferred.durableSave = true
        deferred.pongBroadcast = true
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
