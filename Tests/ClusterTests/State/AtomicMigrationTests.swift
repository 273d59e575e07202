// Tests the cluster's part in an atomic slot migration: which slots may move, and who owns them at the end.

import Testing

@testable import ApusCluster

@Suite struct `An atomic slot migration` {
    /// The texts come from Valkey 9.1. Node `a` is the first peer, and `myself` is the node under test, which owns 0-4095.
    @Test(arguments: [
        ("SLOTSRANGE 0", "No end slot for final slot range"),
        ("SLOTSRANGE 0 5", "syntax error"),
        ("SLOTSRANGE 0 5 NODE", "syntax error"),
        ("SLOTSRANGE 0 5 NODE zz", "Invalid node name: zz"),
        ("SLOTSRANGE 0 5 NODE myself", "Target node can not be this node."),
        ("SLOTSRANGE 5 3 NODE a", "Start slot number 5 is greater than end slot number 3."),
        ("SLOTSRANGE x 3 NODE a", "No slot ranges specified"),
        ("SLOTSRANGE 0 16384 NODE a", "Invalid or out of range slot"),
        ("SLOTSRANGE -1 3 NODE a", "Invalid or out of range slot"),
        ("SLOTSRANGE 0 99999999999999999999 NODE a", "Invalid or out of range slot"),
        ("SLOTSRANGE 5000 5001 NODE a", "Slots are not served by this node."),
        ("SLOTSRANGE 4095 4096 NODE a", "Requested slots span multiple shards"),
        ("SLOTSRANGE 0 5 3 7 NODE a", "Slot range 3-7 overlaps with previous range 0-5."),
        ("SLOTSRANGE 0 5 NODE a SLOTSRANGE 3 7 NODE a", "Slot ranges in migrations overlap"),
        ("SLOTSRANGE 2001 2002 NODE a", "I am already migrating slot 2001."),
    ])
    func `is refused with the texts of Valkey`(line: String, text: String) throws {
        let cluster = try FourNodes()
        let names = ["a": cluster.peers[0].id.description, "myself": cluster.subject.state.myself.id.description]
        let words = line.split(separator: " ").map { names[String($0)] ?? String($0) }

        let error = #expect(throws: ClusterError.self) {
            try cluster.subject.state.exportRequests(words, moving: SlotSet([2001]))
        }
        #expect(error?.text == text)
    }

    @Test func `can have several targets`() throws {
        let cluster = try FourNodes()
        let (first, second) = (cluster.peers[0].id, cluster.peers[1].id)
        let line = "SLOTSRANGE 0 5 10 10 NODE \(first) slotsrange 7 7 node \(second)"

        let requests = try cluster.subject.state.exportRequests(
            line.split(separator: " ").map(String.init),
            moving: SlotSet()
        )

        #expect(requests.map(\.ranges.description) == ["0-5 10-10", "7-7"])
        #expect(requests.map(\.target) == [first, second])
    }

    @Test func `is accepted only from the owner of the slots`() throws {
        let cluster = try FourNodes()
        let (owner, other) = (cluster.peers[0], cluster.peers[1])
        let name = String(repeating: "9", count: 40)
        func request(from peer: Peer, moving: SlotSet = SlotSet()) throws(ClusterError) -> SlotImportRequest {
            let slot = "\(owner.header.slots.first { _ in true } ?? 0)"
            let words = ["NAME", name, "SOURCE", "\(peer.id)", "SLOTSRANGE", slot, slot]
            return try cluster.subject.state.importRequest(words, moving: moving)
        }

        #expect(try request(from: owner).source == owner.id)
        #expect(throws: ClusterError.otherOwner) { try request(from: other) }
        #expect(throws: ClusterError.slotIsImported) { try request(from: owner, moving: owner.header.slots) }
    }

    @Test func `gives the slots to the target with a new epoch, which is saved before it is announced`() throws {
        var cluster = try FourNodes()
        let source = cluster.peers[2]
        let slots = SlotSet(source.header.slots.prefix(10))

        try cluster.subject.state.take(slots, from: source.id, at: cluster.subject.now)
        cluster.subject.settle()

        let state = cluster.subject.state
        #expect(state.myself.slots.intersection(slots) == slots)
        #expect(
            state.nodes.indices.allSatisfy { $0 == .myself || state.nodes[$0].configEpoch < state.myself.configEpoch }
        )
        let save = try #require(cluster.subject.effects.firstIndex(of: .saveNodesConfiguration(durably: true)))
        let send = cluster.subject.effects.firstIndex { if case .send = $0 { true } else { false } }
        #expect(try save < #require(send))
    }

    @Test func `ends at the source with the target's claim, even if its epoch is older`() throws {
        var cluster = try FourNodes()
        _ = cluster.subject.state.core.bumpEpochWithoutConsensus()
        var target = cluster.peers[0]
        target.header.slots.insert(7)
        cluster.subject.receive(.ping(Heartbeat()), from: target, on: cluster.inbound[0])
        #expect(cluster.subject.state.myself.slots.contains(7), "it was not granted yet")

        Grants.grant(SlotSet([7]), to: target.id, &cluster.subject.state.core)
        cluster.subject.receive(.ping(Heartbeat()), from: target, on: cluster.inbound[0])

        #expect(!cluster.subject.state.myself.slots.contains(7))
        #expect(cluster.subject.effects.contains(.dropKeys(of: SlotSet([7]))))
    }

    @Test func `that was aborted leaves the slots with the source, even if the target claims them later`() throws {
        var cluster = try FourNodes()
        var target = cluster.peers[0]
        let newest = cluster.subject.state.currentEpoch
        Grants.grant(SlotSet([7]), to: target.id, &cluster.subject.state.core)

        SlotRelease(of: SlotSet([7]), name: Peer("9").id, to: target.id)
            .end(&cluster.subject.state, at: cluster.subject.now)
        cluster.subject.settle()
        // The target took the slot, saved nodes.conf, and was killed. After its restart, it claims the slot.
        target.header.slots.insert(7)
        target.header.configEpoch = newest + 1
        cluster.subject.receive(.ping(Heartbeat()), from: target, on: cluster.inbound[0])

        #expect(cluster.subject.state.myself.slots.contains(7))
    }
}

@Suite struct `A message of a slot migration` {
    @Test func `leads from one state to the next`() {
        let target = [SlotMigrationMessage.acknowledgement, .snapshotEnd, .pause, .ownershipGrant]
        let source = [SlotMigrationMessage.pauseRequest]

        #expect(target.reduce(.waitsForSource) { $0?.after($1) } == SlotMigrationState.isGranted)
        #expect(source.reduce(.sendsChanges) { $0?.after($1) } == SlotMigrationState.waitsForPause)
        #expect(SlotMigrationState.receivesSnapshot.after(.pause) == nil)
        #expect(SlotMigrationState.waitsForPause.after(.ownershipRequest) == nil, "writes are not paused yet")
    }
}
