// Tests how long a node remembers removed nodes, without a cluster.

import Testing

@testable import ApusCluster

@Suite struct `The removed nodes` {
    private let start = Instant(milliseconds: 1_000_000)
    private let ids = (0..<3).map { number in
        var random = SeededGenerator(seed: UInt64(number))
        return NodeID.random(using: &random)
    }

    @Test func `are blocked and announced until their time has passed`() {
        var removed = RemovedNodes()
        removed.block(ids[0], until: start + .milliseconds(1500))

        #expect(removed.isBlocked(ids[0], at: start + .milliseconds(1499)))
        #expect(!removed.isBlocked(ids[0], at: start + .milliseconds(1500)))
        let announced = [0, 600].map { removed.announcements(at: start + .milliseconds($0)).map(\.secondsLeft) }
        #expect(announced == [[1], []], "seconds are rounded down")
    }

    @Test func `are announced first if a member has not confirmed the removal`() {
        var removed = RemovedNodes()
        for id in ids { removed.block(id, until: start + .seconds(9)) }
        removed.removeEverywhere(ids[2], members: [NodeIndex(rawValue: 1)], at: start)

        let announced = removed.announcements(at: start).map(\.id)
        #expect(announced == [ids[2], ids[0], ids[1]])
    }

    @Test func `are forgotten when every member has confirmed the removal and enough time has passed`() {
        var removed = RemovedNodes()
        let members = [NodeIndex(rawValue: 2), NodeIndex(rawValue: 1)]
        removed.removeEverywhere(ids[0], members: members, at: start)

        removed.confirm(by: members[0], pingSent: start)
        #expect(removed.unconfirmedCount == 2, "that PING was not sent after the removal")
        removed.confirm(by: members[0], pingSent: start + .milliseconds(1))
        removed.removeMember(members[1])
        #expect(removed.unconfirmedCount == 0)

        let confirmed = [1, 6].map { removed.endConfirmed(after: .seconds(5), at: start + .seconds($0)) }
        #expect(confirmed == [[ids[0]], []])
        #expect(removed.removals.count == 1)
        _ = removed.endConfirmed(after: .seconds(5), at: start + .milliseconds(6001))
        #expect(removed.removals.isEmpty)
    }
}
