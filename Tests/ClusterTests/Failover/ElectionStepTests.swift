// Tests the steps of one election, without a cluster.

import Testing

@testable import ApusCluster

@Suite struct `An election` {
    private let start = Instant(milliseconds: 1_000_000)
    private let configuration = ClusterConfiguration(port: 7000)
    private let voters = (0..<3).map { number in
        var random = SeededGenerator(seed: UInt64(number))
        return NodeID.random(using: &random)
    }

    @Test func `waits until it is due, asks for votes, and is won by a majority`() {
        var election = Election(due: start + .seconds(1), rank: ElectionRank(), isForced: false)
        #expect(election.nextStep(quorum: 2, at: start, configuration) == .wait)

        let due = start + .seconds(1)
        #expect(election.nextStep(quorum: 2, at: due, configuration) == .requestVotes)
        election.noteRequest(in: 7, at: due)
        #expect(election.nextStep(quorum: 2, at: due, configuration) == .wait)

        // A node has one vote, and a vote for an earlier election does not count.
        let counted = [(voters[0], 7), (voters[0], 7), (voters[1], 6)].map { election.addVote(of: $0, in: $1) }
        #expect(counted == [true, false, false])
        #expect(election.nextStep(quorum: 2, at: due, configuration) == .wait)
        _ = election.addVote(of: voters[2], in: 8)
        #expect(election.nextStep(quorum: 2, at: due, configuration) == .win(epoch: 7))
    }

    @Test func `fails after two node timeouts, and the next may begin after four`() {
        let election = Election(due: start, rank: ElectionRank(), isForced: false)
        let (limit, retry) = (configuration.nodeTimeout * 2, configuration.nodeTimeout * 4)

        #expect(election.nextStep(quorum: 1, at: start + limit, configuration) == .requestVotes)
        #expect(election.nextStep(quorum: 1, at: start + limit + .milliseconds(1), configuration) == .wait)
        #expect(!election.isOver(at: start + retry, configuration))
        #expect(election.isOver(at: start + retry + .milliseconds(1), configuration))
    }

    @Test func `is rescheduled when the rank changes`() {
        var rank = ElectionRank()
        rank.amongReplicas = 2
        var election = Election(due: start, rank: rank, isForced: false)

        rank.amongReplicas = 1
        rank.amongShards = 1
        for _ in 0..<2 { election.adjust(to: rank, at: start - configuration.electionStep * 4, configuration) }

        #expect(election.due == start - configuration.electionStep)
    }

    @Test func `stays behind the shards that still go first`() {
        var rank = ElectionRank()
        rank.amongShards = 10
        var election = Election(due: start + configuration.electionStep * 10, rank: rank, isForced: false)

        rank.amongShards = 1
        election.adjust(to: rank, at: start + configuration.electionStep * 3, configuration)

        #expect(election.due == start + configuration.electionStep * 4)
    }
}
