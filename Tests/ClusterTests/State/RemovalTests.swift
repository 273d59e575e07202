// Tests CLUSTER FORGET EVERYWHERE: all members remove a node, including those that could not be reached.

import ApusSimulator
import Testing

@testable import ApusCluster

@Suite struct `A removed node` {
    /// Simulates five nodes. Node 4 crashes, and node 0 forgets it while node 3 is down. Node 3 restarts after the
    /// blacklist entries have expired. Returns the cluster and the id of node 4.
    private func clusterThatForgot(everywhere: Bool, seed: UInt64) throws -> (cluster: Simulation, gone: NodeID) {
        var cluster = try formedCluster(seed: seed, nodeCount: 5)
        let gone = cluster[4].myself.id
        cluster.crash(4)
        cluster.run(for: .seconds(10))
        cluster.crash(3)
        try cluster.administer(0) { (state, now) throws(ClusterError) in
            try state.forget(gone.description, everywhere: everywhere, at: now)
        }
        cluster.run(for: .seconds(300))
        cluster.start(3)
        cluster.run(for: .seconds(60))
        return (cluster, gone)
    }

    @Test(arguments: 0..<5)
    func `does not return with a member that was unreachable, if it was removed everywhere`(seed: UInt64) throws {
        let (cluster, gone) = try clusterThatForgot(everywhere: true, seed: seed)

        for number in 0..<4 { #expect(cluster[number].nodes.index(of: gone) == nil, "node \(number), seed \(seed)") }
        #expect(cluster[0].infoText.contains("cluster_forget_pending:0\r\n"))
        cluster.checkInvariants()
    }

    @Test func `returns with a member that was unreachable, if it was removed on one node`() throws {
        let (cluster, gone) = try clusterThatForgot(everywhere: false, seed: 1)

        #expect((0..<4).allSatisfy { cluster[$0].nodes.index(of: gone) != nil })
    }

    @Test func `is counted in CLUSTER INFO until all members have confirmed the removal`() throws {
        var cluster = try FourNodes()
        let gone = cluster.peers[0].id.description

        try cluster.subject.state.forget(gone, everywhere: true, at: cluster.subject.now)
        cluster.subject.settle()

        #expect(cluster.subject.state.infoText.contains("cluster_forget_pending:2\r\n"))
    }

    /// An answer confirms the removal, so every PING must list the node, even with a very short blacklist time.
    @Test func `is listed in every heartbeat until all members have confirmed the removal`() throws {
        var subject = Subject { $0.blacklistTime = .seconds(1) }
        var member = Peer("c", ip: "10.0.0.3")
        member.header.flags.insert(.understandsExtensions)
        let gone = Peer("b", ip: "10.0.0.2")
        _ = try subject.join(gone)
        _ = try subject.join(member)

        try subject.state.forget(gone.id.description, everywhere: true, at: subject.now)
        subject.wait(.milliseconds(300))

        let heartbeats = subject.sent.compactMap { sent in
            if case .ping(let heartbeat) = sent.body { heartbeat } else { nil }
        }
        #expect(!heartbeats.isEmpty)
        #expect(heartbeats.allSatisfy { $0.extensions.contains(.forgotten(gone.id, secondsLeft: 1)) })
    }

    @Test func `is reported in the log if a member does not understand the request`() throws {
        var subject = Subject()
        let (gone, deaf) = (Peer("b", ip: "10.0.0.2"), Peer("c", ip: "10.0.0.3"))  // Without extensions.
        _ = try subject.join(gone)
        _ = try subject.join(deaf)

        try subject.state.forget(gone.id.description, everywhere: true, at: subject.now)
        subject.wait(.milliseconds(100))

        let isSaid = subject.effects.contains { effect in
            guard case .log(.warning, let text) = effect else { return false }
            return text.contains(deaf.id.description) && text.contains("CLUSTER FORGET")
        }
        #expect(isSaid)
        #expect(subject.state.core.removedNodes.unconfirmedCount == 0)
    }
}
