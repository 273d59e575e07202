// Tests the CLUSTER commands that change nodes, epochs and slots, their errors, and CLUSTER REPLICAS and INFO.

import ApusCoordination
import ApusProtocol
import Testing

@testable import ApusCluster

@Suite struct `A CLUSTER command` {
    @Test func `adds all given slots or none`() throws {
        var subject = Subject()
        try subject.state.addSlots([0, 1, 2], at: subject.now)
        subject.settle()
        #expect(subject.effects.prefix(2) == [.saveNodesConfiguration(durably: false), .publishSlotMap])

        #expect(throws: ClusterError.slotBusy(1)) { try subject.state.addSlots([5, 1], at: subject.now) }
        #expect(throws: ClusterError.slotGivenTwice(6)) { try subject.state.addSlots([6, 7, 6], at: subject.now) }
        #expect(throws: ClusterError.slotUnassigned(9)) { try subject.state.deleteSlots([0, 9], at: subject.now) }

        #expect(subject.state.myself.slots.ranges == [0..<3])
        #expect(subject.state.infoText.contains("cluster_slots_assigned:3\r\n"))
    }

    @Test func `removes slots`() throws {
        var subject = Subject()
        try subject.state.addSlots(Array(0..<10), at: subject.now)

        try subject.state.deleteSlots([0], at: subject.now)
        #expect(subject.state.myself.slots.ranges == [1..<10])
        #expect(throws: ClusterError.databaseNotEmpty) {
            try subject.state.flushSlots(databaseIsEmpty: false, at: subject.now)
        }
        try subject.state.flushSlots(databaseIsEmpty: true, at: subject.now)

        #expect(subject.state.myself.slots.isEmpty)
    }

    @Test func `sets the first epoch of a node that knows no other, and increases it`() throws {
        var subject = Subject()
        #expect(throws: ClusterError.invalidConfigEpoch(-1)) { try subject.state.setConfigEpoch(-1, at: subject.now) }
        try subject.state.setConfigEpoch(5, at: subject.now)
        #expect(throws: ClusterError.configEpochSet) { try subject.state.setConfigEpoch(6, at: subject.now) }
        #expect(subject.state.bumpEpoch(at: subject.now) == .still(5))

        var peer = Peer("b")
        peer.header.configEpoch = 8
        peer.header.currentEpoch = 8
        _ = try subject.join(peer)

        #expect(throws: ClusterError.otherNodesKnown) { try subject.state.setConfigEpoch(9, at: subject.now) }
        #expect(subject.state.bumpEpoch(at: subject.now) == .bumped(9))
    }

    @Test func `removes another node, but not the node itself`() throws {
        var cluster = try FourNodes()
        let gone = cluster.peers[0].id.description
        let myself = cluster.subject.state.myself.id.description

        #expect(throws: ClusterError.cannotForgetMyself) {
            try cluster.subject.state.forget(myself, at: cluster.subject.now)
        }
        #expect(throws: ClusterError.unknownNode("zz")) {
            try cluster.subject.state.forget("zz", at: cluster.subject.now)
        }
        try cluster.subject.state.forget(gone, at: cluster.subject.now)
        cluster.subject.settle()
        #expect(cluster.subject.closed.count == 2)
        #expect(cluster.subject.node(cluster.peers[0]) == nil)
        #expect(cluster.subject.state.slotMap.owner(of: 4096) == nil)

        // Forgetting the node again is not an error while the node is in the blacklist.
        try cluster.subject.state.forget(gone, at: cluster.subject.now)
        cluster.subject.now = cluster.subject.now + .seconds(60)
        #expect(throws: ClusterError.unknownNode(gone)) {
            try cluster.subject.state.forget(gone, at: cluster.subject.now)
        }
    }

    @Test(arguments: [false, true])
    func `resets a primary`(hard: Bool) throws {
        var cluster = try FourNodes()
        let state = cluster.subject.state
        #expect(throws: ClusterError.resetWithKeys) {
            try cluster.subject.state.reset(hard: hard, hasKeys: true, at: cluster.subject.now)
        }
        try cluster.subject.state.reset(hard: hard, hasKeys: false, at: cluster.subject.now)
        cluster.subject.settle()

        let reset = cluster.subject.state
        #expect(reset.nodes.count == 1)
        #expect(reset.myself.slots.isEmpty)
        #expect(reset.linkViews.isEmpty)
        #expect((reset.myself.id == state.myself.id) == !hard)
        #expect((reset.myself.shard == state.myself.shard) == !hard)
        #expect(reset.currentEpoch == (hard ? 0 : state.currentEpoch))
        #expect(reset.myself.configEpoch == (hard ? 0 : state.myself.configEpoch))
        #expect(!cluster.subject.effects.contains(.dropAllKeys))
    }

    @Test func `resets a replica and deletes its data`() throws {
        let text = """
            51740c3d2099a3857f6c648896c5f1653bdcd349 :7000@17000 myself,slave 82a6a4500cd45b140c02e6a759d1401045f677cb 0 0 3 connected
            82a6a4500cd45b140c02e6a759d1401045f677cb 10.0.0.2:7000@17000 master - 0 0 3 connected 0-16383
            vars currentEpoch 3 lastVoteEpoch 2

            """
        var subject = Subject()
        subject.state = ClusterState(
            restoring: try NodesConfiguration(parsing: Array(text.utf8), busUsesTLS: false),
            configuration: ClusterConfiguration(port: 7000),
            random: SeededGenerator(seed: 1),
            at: subject.now
        )
        #expect(subject.state.core.header().replicaOf == NodeID("82a6a4500cd45b140c02e6a759d1401045f677cb"))
        #expect(subject.state.core.header().slots.count == slotCount)
        #expect(subject.state.core.header().configEpoch == 3)
        #expect(throws: ClusterError.cannotForgetPrimary) {
            try subject.state.forget("82a6a4500cd45b140c02e6a759d1401045f677cb", at: subject.now)
        }

        try subject.state.reset(hard: false, hasKeys: true, at: subject.now)
        subject.settle()

        #expect(subject.state.myself.isPrimary)
        #expect(subject.effects.contains(.dropAllKeys))
    }

    @Test func `marks slots as migrating, importing or stable, and assigns them`() throws {
        var cluster = try FourNodes()
        let now = cluster.subject.now
        let (own, other) = (7, 4096)
        let (first, second) = (cluster.peers[0].id.description, cluster.peers[1].id.description)

        #expect(throws: ClusterError.notSlotOwner(other)) {
            try cluster.subject.state.setSlot(other, .migrating(to: first), at: now)
        }
        #expect(throws: ClusterError.alreadySlotOwner(own)) {
            try cluster.subject.state.setSlot(own, .importing(from: "zz"), at: now)
        }
        #expect(throws: ClusterError.unknownSlotPeer("zz")) {
            try cluster.subject.state.setSlot(own, .migrating(to: "zz"), at: now)
        }
        let myself = cluster.subject.state.myself.id.description
        #expect(throws: ClusterError.targetIsMyself) {
            try cluster.subject.state.setSlot(own, .migrating(to: myself), at: now)
        }
        try cluster.subject.state.setSlot(own, .migrating(to: first), at: now)
        try cluster.subject.state.setSlot(other, .importing(from: first), at: now)
        #expect(
            cluster.subject.state.nodesText(for: ClientView()).contains(" 0-4095 [7->-\(first)] [4096-<-\(first)]\n")
        )

        try cluster.subject.state.setSlot(own, .stable, at: now)
        #expect(throws: ClusterError.slotHoldsKeys(own)) {
            try cluster.subject.state.setSlot(own, .node(second, holdsKeys: true), at: now)
        }
        #expect(throws: ClusterError.unknownNode("zz")) {
            try cluster.subject.state.setSlot(own, .node("zz", holdsKeys: false), at: now)
        }
        try cluster.subject.state.setSlot(own, .node(second, holdsKeys: false), at: now)
        #expect(cluster.subject.node(cluster.peers[1])?.slots.contains(own) == true)
    }

    @Test func `that moves a slot waits for the disk only if it takes a new epoch`() throws {
        var cluster = try FourNodes()
        let now = cluster.subject.now
        let (other, source) = (cluster.peers[1].id.description, cluster.peers[0].id.description)
        let myself = cluster.subject.state.myself.id.description
        let steps: [(slot: Int, SlotAction, durably: Bool)] = [
            (7, .migrating(to: other), false), (7, .stable, false), (7, .node(other, holdsKeys: false), false),
            (4096, .importing(from: source), false), (4096, .node(myself, holdsKeys: false), true),
            // The second import needs no new epoch, because the first has made this node's epoch the greatest.
            (4097, .importing(from: source), false), (4097, .node(myself, holdsKeys: false), false),
        ]

        for (slot, action, durably) in steps {
            try cluster.subject.state.setSlot(slot, action, at: now)
            cluster.subject.settle()

            let save = ClusterEffect.saveNodesConfiguration(durably: durably)
            #expect(cluster.subject.effects.first == save, "slot \(slot), after \(action)")
            #expect(!cluster.subject.effects.contains(.syncNodesConfiguration))
        }
        #expect(cluster.subject.sent(.pong).count == 3, "other nodes must also learn of the second import")
    }

    @Test func `is synced at the next tick if its reply did not wait for the disk`() throws {
        var cluster = try FourNodes()
        let other = cluster.peers[1].id.description
        cluster.subject.wait(.milliseconds(200))
        #expect(!cluster.subject.effects.contains(.syncNodesConfiguration))
        try cluster.subject.state.setSlot(7, .node(other, holdsKeys: false), at: cluster.subject.now)
        cluster.subject.settle()

        cluster.subject.wait(.milliseconds(100))

        #expect(cluster.subject.effects.contains(.syncNodesConfiguration))
        cluster.subject.wait(.milliseconds(100))
        #expect(!cluster.subject.effects.contains(.syncNodesConfiguration), "it must not be repeated")
    }

    @Test func `ends an import with a new epoch, and saves it before others are told`() throws {
        var cluster = try FourNodes()
        let now = cluster.subject.now
        let source = cluster.peers[0].id.description
        let myself = cluster.subject.state.myself.id.description
        try cluster.subject.state.setSlot(4096, .importing(from: source), at: now)

        try cluster.subject.state.setSlot(4096, .node(myself, holdsKeys: true), at: now)
        cluster.subject.settle()

        #expect(cluster.subject.state.myself.configEpoch == 13)
        #expect(cluster.subject.effects.prefix(2) == [.saveNodesConfiguration(durably: true), .publishSlotMap])
        #expect(cluster.subject.sent(.pong).count == 3)
        #expect(cluster.subject.sent.allSatisfy { $0.header.slots.contains(4096) && $0.header.configEpoch == 13 })
    }

    @Test func `lists the replicas of a primary`() throws {
        var cluster = try FourNodes()
        var replica = Peer("e", ip: "10.0.0.9")
        replica.header.replicaOf = cluster.peers[0].id
        _ = try cluster.subject.join(replica)
        let state = cluster.subject.state

        #expect(try state.replicas(of: cluster.peers[0].id.description).map { state.nodes[$0].id } == [replica.id])
        #expect(throws: ClusterError.notPrimary) { try state.replicas(of: replica.id.description) }
        #expect(throws: ClusterError.unknownNode("zz")) { try state.replicas(of: "zz") }
    }

    @Test func `shows the fields of CLUSTER INFO in the order of Valkey`() throws {
        let info = try FourNodes().subject.state.infoText
        let names = info.split(separator: "\r\n").map { $0.prefix { $0 != ":" } }

        #expect(
            names == [
                "cluster_state", "cluster_slots_assigned", "cluster_slots_ok", "cluster_slots_pfail",
                "cluster_slots_fail", "cluster_nodes_pfail", "cluster_nodes_fail", "cluster_voting_nodes_pfail",
                "cluster_voting_nodes_fail", "cluster_known_nodes", "cluster_size", "cluster_current_epoch",
                "cluster_my_epoch", "cluster_stats_messages_pong_sent",
                "cluster_stats_messages_meet_sent", "cluster_stats_messages_sent",
                "cluster_stats_messages_ping_received", "cluster_stats_messages_pong_received",
                "cluster_stats_messages_received", "cluster_stats_bytes_sent", "cluster_stats_bytes_received",
                "cluster_stats_pubsub_bytes_sent", "cluster_stats_pubsub_bytes_received",
                "cluster_stats_module_bytes_sent", "cluster_stats_module_bytes_received",
                "total_cluster_links_buffer_limit_exceeded",
                // Valkey does not have these:
                "cluster_topology_hash", "cluster_forget_pending", "cluster_id", "cluster_meet_refusals",
                "cluster_meet_last_refusal", "cluster_secret_refusals", "cluster_stats_bytes_pong_sent",
                "cluster_stats_bytes_meet_sent", "cluster_stats_bytes_ping_received",
                "cluster_stats_bytes_pong_received", "cluster_heartbeat_bandwidth", "cluster_news_age_ms_median",
                "cluster_news_age_ms_max", "cluster_news_oldest_node", "cluster_shard_copies", "cluster_ready_obstacle",
                "cluster_voters_rule", "cluster_voters_count",
                "cluster_voters_obstacle",
                "cluster_handover_rules",
                "cluster_handover_pending", "cluster_handover_open_votes", "cluster_handover_obstacle",
            ]
        )
    }
}
