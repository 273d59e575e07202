// The state as commands and other threads see it: CLUSTER NODES, INFO, SLOTS, SHARDS and LINKS, and a few facts.

internal import ApusProtocol

extension ClusterState {
    /// The map for the effect `publishSlotMap`.
    public var slotMap: SlotMap { SlotMap(self) }
    /// Nil while this node has neither other members nor slots.
    public var clusterID: ClusterID? { core.identity.cluster }
    public var run: RunID { core.standing.run }
    /// The config epoch of this node, or of its primary.
    public var shardEpoch: UInt64 { core.nodes[core.myself.replicaOf ?? .myself].configEpoch }
    /// The nodes that vote, dead ones included.
    public var voterCount: Int { core.nodes.voterCount }

    public func isMember(_ id: NodeID) -> Bool { core.nodes.index(of: id) != nil }

    /// Whether the members have removed this node, so that its shared users may be outdated.
    public var isForgotten: Bool { reentry.isForgotten }
    /// Whether this node takes part in a failover that an administrator or the autopilot has asked for.
    public var isInPlannedFailover: Bool { core.standing.isInPlannedFailover }
    /// Whether this node waits for the result of an offer, an import or an election.
    public var hasUndecidedHandOvers: Bool {
        !handOver.offers.isEmpty || !handOver.imports.isEmpty || !core.openVotes.isEmpty || core.isYielding
    }

    package var isChangingSlotsOrRole: Bool {
        isInPlannedFailover || !handOver.offers.isEmpty || !handOver.imports.isEmpty || core.isYielding
            || core.replication.isLoadingFiles
    }

    /// Whether this primary goes on without data, although a silent replica may have them.
    package var hadChangesBeforeRestart: Bool { restart.hadChanges }
    package var hasLateCopies: Bool { !restart.lateCopies.isEmpty }
    /// Whether this primary has restarted, and a replica that may have the only data is overdue.
    package var awaitsCopy: Bool { core.isYielding ? handOver.offers.obstacle != nil : hasLateCopies }

    /// Why the cluster cannot serve commands on several slots, even with the directive; nil if it can.
    var crossSlotObstacle: String? {
        if case let count = core.nodes.shardCount, count > 1 { return "the cluster has \(count) shards" }
        guard core.slots.migrating.isEmpty, core.slots.importing.isEmpty, handOver.offers.slots.isEmpty else {
            return "slots are moving to another shard"
        }
        return foreignMemberObstacle
    }

    /// The reason against a feature that Redis and Valkey lack; nil if no member is one of these.
    var foreignMemberObstacle: String? {
        guard let stranger = core.nodes.indices.first(where: { core.nodes[$0].lacksMajorityRules }) else { return nil }
        return "it needs members that are all Apus, and \(core.address(of: stranger)) is another server"
    }

    /// The address of a member that would lose the records of transactions across shards.
    var memberWithoutTransactions: String? {
        core.nodes.indices.first { core.nodes[$0].reported.featureLevel?.supports(.transactions) == false }.map(
            core.address
        )
    }

    var sendsScriptsAcrossShards: Bool {
        let isOneShard =
            core.slots.migrating.isEmpty && core.nodes.indices.contains { core.nodes[$0].slots.count == slotCount }
        return !isOneShard && featureLevel.supports(.scriptsAcrossShards)
    }

    /// The least level of this node and of the members that have announced one.
    var featureLevel: FeatureLevel {
        core.nodes.indices.reduce(configuration.featureLevel) { min($0, core.nodes[$1].reported.featureLevel ?? $0) }
    }

    /// The number of slots with a known owner.
    public var assignedSlotCount: Int { core.slots.assignedCount }
    /// The slots that are MIGRATING or IMPORTING on this node, ascending.
    public var openSlots: [Int] { (Array(core.slots.migrating.keys) + core.slots.importing.keys).sorted() }

    /// - Complexity: O(*n*) in nodes and links.
    public var footprint: ClusterFootprint {
        var footprint = ClusterFootprint()
        footprint.nodes = core.nodes.count
        for index in core.nodes.indices {
            if core.nodes[index].isInHandshake { footprint.handshakes += 1 }
            footprint.failureReports += core.nodes[index].failureReports.count
        }
        footprint.links = core.links.links.count
        footprint.unreadBytes = core.links.links.reduce(0) { $0 + $1.inbox.byteCount }
        footprint.forgotten = core.removedNodes.blockedCount
        return footprint
    }

    /// The version of what CLUSTER SLOTS shows. If `offsets` is true, the version of what CLUSTER SHARDS shows.
    ///
    /// Nil before `settle` has counted the latest changes: then a view must not be reused.
    public func viewVersion(offsets: Bool) -> ViewVersion? {
        guard !core.outbox.isDue(.viewChanges) else { return nil }
        return ViewVersion(
            structure: core.outbox.structureCount,
            membership: core.nodes.membershipCount,
            offsets: offsets ? core.outbox.offsetCount : 0
        )
    }

    // MARK: CLUSTER commands

    /// CLUSTER NODES: one line per node, each with LF at the end.
    public func nodesText(for client: ClientView) -> String {
        core.nodes.indices.map { nodeText($0, for: client) + "\n" }.joined()
    }

    /// The line of one node, as CLUSTER REPLICAS shows it too.
    public func nodeText(_ index: NodeIndex, for client: ClientView) -> String {
        core.entry(for: index).line(address: address(of: index, for: client))
    }

    func address(of index: NodeIndex, for client: ClientView) -> String {
        let endpoint = core.nodes[index].endpoint
        let address = "\(endpoint.ip(for: client)):\(endpoint.port(for: client))@\(core.nodes[index].busPort)"
        let hostname = endpoint.announcement.hostname
        return hostname.isEmpty ? address : "\(address),\(hostname)"
    }

    /// CLUSTER SLOTS: ascending ranges of slots with the same owner.
    public var slotRanges: [SlotRangeView] {
        var views: [SlotRangeView] = []
        // A client cannot use a replica that is dead or has no data yet.
        let useful = core.nodes.indices.filter {
            core.nodes[$0].isReplica && !core.nodes[$0].isFailed && offset(of: $0) != 0
        }
        let replicas = Dictionary(grouping: core.nodes.sorted(useful)) { core.nodes[$0].replicaOf }
        var start = 0
        while start < slotCount {
            let owner = core.slots.owner(of: start)
            var end = start + 1
            while end < slotCount, core.slots.owner(of: end) == owner { end += 1 }
            if let owner {
                let members = [owner] + replicas[owner, default: []]
                views.append(SlotRangeView(slots: start..<end, nodes: members.map { core.nodes[$0].endpoint }))
            }
            start = end
        }
        return views
    }

    /// CLUSTER SHARDS: one shard for each shard id, even without a primary. They are in the order of their
    /// slots, and those without slots follow in the order of their first nodes.
    public var shards: [ShardView] {
        var order: [ShardID] = []
        var members: [ShardID: [NodeIndex]] = [:]
        for index in core.nodes.sorted(core.nodes.indices) where !core.nodes[index].isInHandshake {
            let shard = core.nodes[index].shard
            if members[shard] == nil { order.append(shard) }
            members[shard, default: []].append(index)
        }
        let views = order.map { shard in
            let members = members[shard] ?? []
            let slots = members.reduce(into: SlotSet()) { $0.formUnion(core.nodes[$1].slots) }
            return ShardView(id: shard, slots: slots.ranges, nodes: members.map(nodeView))
        }
        return views.filter { !$0.slots.isEmpty }.sorted { $0.slots[0].lowerBound < $1.slots[0].lowerBound }
            + views.filter(\.slots.isEmpty)
    }

    private func nodeView(_ index: NodeIndex) -> NodeView {
        let node = core.nodes[index]
        let isLoading = node.isReplica && offset(of: index) == 0
        return NodeView(
            endpoint: node.endpoint,
            isPrimary: node.isPrimary,
            replicationOffset: offset(of: index),
            health: node.isFailed ? .fail : isLoading ? .loading : .online
        )
    }

    private func offset(of index: NodeIndex) -> UInt64 {
        index == .myself ? core.replicationOffset : core.nodes[index].replicationOffset
    }

    /// CLUSTER LINKS: only links to known nodes.
    public var linkViews: [LinkView] {
        core.links.links.compactMap { link in
            guard let node = link.node else { return nil }
            return LinkView(
                id: link.id,
                direction: link.direction,
                node: core.nodes[node].id,
                createdAt: link.createdAt,
                isConnected: link.isConnected
            )
        }
    }

    /// CLUSTER INFO, with CRLF at the end of every line.
    public var infoText: String {
        var text = ""
        func add(_ name: String, _ value: some CustomStringConvertible) { text += "\(name):\(value)\r\n" }
        func slotCount(_ flag: NodeFlags) -> Int {
            core.nodes.indices.reduce(0) { $0 + (core.nodes[$1].flags.contains(flag) ? core.nodes[$1].slots.count : 0) }
        }
        func nodeCount(_ flag: NodeFlags, voting: Bool) -> Int {
            core.nodes.indices.count { core.nodes[$0].flags.contains(flag) && (!voting || core.nodes.isVoter($0)) }
        }
        let (suspected, failed) = (slotCount(.suspected), slotCount(.failed))
        add("cluster_state", core.health == .ok ? "ok" : "fail")
        add("cluster_slots_assigned", core.slots.assignedCount)
        add("cluster_slots_ok", core.slots.assignedCount - suspected - failed)
        add("cluster_slots_pfail", suspected)
        add("cluster_slots_fail", failed)
        add("cluster_nodes_pfail", nodeCount(.suspected, voting: false))
        add("cluster_nodes_fail", nodeCount(.failed, voting: false))
        add("cluster_voting_nodes_pfail", nodeCount(.suspected, voting: true))
        add("cluster_voting_nodes_fail", nodeCount(.failed, voting: true))
        add("cluster_known_nodes", core.nodes.count)
        add("cluster_size", core.nodes.shardCount)
        add("cluster_current_epoch", core.epochs.current)
        add("cluster_my_epoch", (core.myself.replicaOf.map { core.nodes[$0] } ?? core.myself).configEpoch)
        for (direction, counts) in [
            ("sent", core.outbox.statistics.sent), ("received", core.outbox.statistics.received),
        ] {
            for type in BusMessageType.allCases where counts[Int(type.rawValue)] > 0 {
                add("cluster_stats_messages_\(type.name)_\(direction)", counts[Int(type.rawValue)])
            }
            add("cluster_stats_messages_\(direction)", counts.reduce(0, +))
        }
        add("cluster_stats_bytes_sent", core.outbox.statistics.bytesSent)
        add("cluster_stats_bytes_received", core.outbox.statistics.bytesReceived)
        add("cluster_stats_pubsub_bytes_sent", core.outbox.statistics.pubsubBytesSent)
        add("cluster_stats_pubsub_bytes_received", core.outbox.statistics.pubsubBytesReceived)
        add("cluster_stats_module_bytes_sent", core.outbox.statistics.moduleBytesSent)
        add("cluster_stats_module_bytes_received", core.outbox.statistics.moduleBytesReceived)
        add("total_cluster_links_buffer_limit_exceeded", core.outbox.statistics.overflowedLinks)
        add("cluster_topology_hash", core.topologyText)
        add("cluster_forget_pending", core.removedNodes.unconfirmedCount)
        if core.configuration.allowsCrossSlot {
            add("cluster_allow_cross_slot", crossSlotObstacle == nil ? "yes" : "no-effect")
        }
        for (name, value) in membership.fields(core) { add(name, value) }
        add("cluster_secret_refusals", core.outbox.statistics.refusedLinks)
        for (name, value) in trafficFields { add(name, value) }
        for (name, value) in readiness.fields(restart, reentry, core) + RollExchange.fields(core) + handOverFields {
            add(name, value)
        }
        return text
    }

    /// The fields of CLUSTER INFO. No value has a colon, because clients split the lines there.
    private var handOverFields: [(name: String, value: String)] {
        let pendingCount =
            (handOver.offers.roleEpoch == nil ? 0 : 1) + handOver.offers.slots.count + handOver.imports.entries.count
        return [
            ("cluster_handover_rules", core.decidesByMajority ? "majority" : "classic"),
            ("cluster_handover_pending", "\(pendingCount)"),
            ("cluster_handover_open_votes", "\(core.openVotes.all.count)"),
            (
                "cluster_handover_obstacle",
                (core.myself.isReplica ? failover.electionObstacle(core) : handOver.offers.obstacle) ?? "none"
            ),
        ]
    }

    /// The time since the last sign of life of each other member that is not dead, in ascending order. A sign of life
    /// is a packet from the member, or a report in gossip.
    ///
    /// If gossip works well, no age is much greater than half the node timeout.
    private var newsAges: [(node: NodeIndex, age: Duration)] {
        core.nodes.indices.filter {
            $0 != .myself && core.nodes[$0].flags.isDisjoint(with: [.failed, .handshake, .withoutAddress])
        }.map { ($0, core.now - (core.nodes[$0].lastHeard ?? core.nodes[$0].createdAt)) }.sorted {
            ($0.age, $0.node) < ($1.age, $1.node)
        }
    }

    private var trafficFields: [(name: String, value: String)] {
        var fields: [(String, String)] = []
        for (direction, bytes) in [
            ("sent", core.outbox.statistics.sentBytes), ("received", core.outbox.statistics.receivedBytes),
        ] {
            for type in BusMessageType.allCases where bytes[Int(type.rawValue)] > 0 {
                fields.append(("cluster_stats_bytes_\(type.name)_\(direction)", "\(bytes[Int(type.rawValue)])"))
            }
        }
        fields.append(("cluster_heartbeat_bandwidth", "\(core.configuration.heartbeatBytesPerSecond)"))
        let ages = newsAges
        guard let oldest = ages.last else { return fields }
        fields.append(("cluster_news_age_ms_median", "\(ages[ages.count / 2].age.wholeMilliseconds)"))
        fields.append(("cluster_news_age_ms_max", "\(oldest.age.wholeMilliseconds)"))
        fields.append(("cluster_news_oldest_node", "\(core.nodes[oldest.node].id)"))
        return fields
    }
}
