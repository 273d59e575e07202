// Tests which slots a node claims in the archive while it doubts its data.

import ApusArchive
import ApusArchiveRules
import ApusProtocol
import Testing

@testable import ApusCluster

@Test func `A primary that learns that its files are old claims no slot until it serves again`() throws {
    var (cluster, tracker) = (try FourNodes(), ClaimTracker(isClustered: true))
    func claim() -> SlotSet {
        _ = tracker.adopt(SlotMap(cluster.subject.state), epoch: 1, isArchiving: true)
        return tracker.claim.owned
    }
    cluster.subject.state.core.configuration.replicaWriteQuorum = 1
    var replica = Peer("e", ip: "10.0.1.2")
    (replica.header.flags, replica.header.replicaOf) = ([.myself, .replica], cluster.subject.state.myself.id)
    _ = try cluster.subject.join(replica)
    cluster.subject.live(.seconds(3), with: cluster.peers + [replica])
    #expect(!claim().isEmpty)

    cluster.subject.state.yieldAfterRestart()
    cluster.subject.wait(.milliseconds(200))

    #expect(claim().isEmpty)
}
