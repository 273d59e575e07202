// Tests the hash of the topology, and the changes between two slot maps.

import ApusProtocol
import ApusSimulator
import Testing

@testable import ApusCluster

@Suite struct `The hash of the topology` {
    @Test(arguments: 0..<5)
    func `is the same on all nodes that agree`(seed: UInt64) throws {
        let cluster = try formedCluster(seed: seed, nodeCount: 5)

        #expect(Set(cluster.running.map { cluster[$0].core.topologyHash }).count == 1)
    }

    @Test func `changes with slot owners, but not with epochs or health`() throws {
        var cluster = try formedCluster(seed: 1, nodeCount: 3)
        let first = cluster[0].core.topologyHash

        _ = cluster.administer(1) { state, now in state.bumpEpoch(at: now) }
        cluster.crash(2)
        cluster.run(for: .seconds(20))
        #expect(cluster[0].core.topologyHash == first)
        try cluster.administer(0) { (state, now) throws(ClusterError) in try state.deleteSlots([5], at: now) }

        #expect(cluster[0].core.topologyHash != first)
    }

    @Test func `has a text of 16 digits`() {
        #expect(UInt64(0).hexText == "0000000000000000")
        #expect(UInt64.max.hexText == "ffffffffffffffff")
        #expect(UInt64(0xab).hexText == "00000000000000ab")
    }
}

@Suite struct `The changes between two slot maps` {
    @Test func `are ranges of slots with their new owners`() throws {
        var cluster = try FourNodes()
        let before = cluster.subject.state.slotMap
        let owner = try #require(cluster.subject.state.nodes.index(of: cluster.peers[0].id))
        #expect(before.changes(since: before).isEmpty)

        for slot in [0, 1, 2, 9] { cluster.subject.state.core.setOwner(of: slot, to: owner) }
        cluster.subject.state.core.setOwner(of: 3, to: nil)
        let changes = cluster.subject.state.slotMap.changes(since: before)

        #expect(changes.map(\.slots) == [0..<3, 3..<4, 9..<10])
        #expect(changes.map { $0.owner?.id } == [cluster.peers[0].id, nil, cluster.peers[0].id])
    }

    @Test func `include slots whose owner has a new address`() throws {
        var cluster = try FourNodes()
        let before = cluster.subject.state.slotMap
        let owner = try #require(cluster.subject.state.nodes.index(of: cluster.peers[0].id))

        cluster.subject.state.core.nodes[owner].ip = "10.9.9.9"
        let changes = cluster.subject.state.slotMap.changes(since: before)

        #expect(changes.map { $0.owner?.ip } == ["10.9.9.9"])
        #expect(changes.first?.slots == cluster.subject.state.nodes[owner].slots.ranges.first)
    }
}
