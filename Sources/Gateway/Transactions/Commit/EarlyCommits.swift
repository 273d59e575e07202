// Ends the transactions whose participants have answered `commit` before their write quorum (rule 4 of
// docs/internals/transactions.md). It asks each participant about many of them at once, and only then lets the homes forget.
//
// It never asks twice. After any failure, the home still has the decision, and its `Recovery` completes the transaction.

internal import ApusCluster

/// Has no I/O and no clock of its own. Thread: the worker's.
package final class EarlyCommits {
    /// The commits of one node. A slow node does not delay the others.
    private struct Lane {
        let node: NodeID
        var unasked: [Step.EarlyCommit] = []
        /// The commits of the step that has no answer yet.
        var asked: [Step.EarlyCommit] = []

        var mayAsk: Bool { asked.isEmpty && !unasked.isEmpty }
    }

    /// A round confirms the commits of so long a time.
    static let roundMilliseconds: Int64 = 20
    /// With so many open transactions, participants are not asked to answer early any more.
    static let limit = 8192

    private var open: [TransactionID: (home: NodeID, unconfirmedCount: Int)] = [:]
    private var lanes: [Lane] = []
    /// When the next round begins, in steady milliseconds; nil if no commit waits for a round.
    private var roundTime: Int64?
    private var isRoundNew = false

    var hasRoom: Bool { open.count < Self.limit }
    package var isEmpty: Bool { lanes.isEmpty }

    /// Takes over a transaction that all participants have committed.
    func add(
        _ id: TransactionID,
        home: NodeID,
        awaiting commits: [(node: NodeID, participant: ParticipantID)],
        at now: Int64
    ) {
        assert(!commits.isEmpty && open[id] == nil)
        open[id] = (home, commits.count)
        for (node, participant) in commits {
            let index = lanes.firstIndex { $0.node == node } ?? lanes.count
            if index == lanes.count { lanes.append(Lane(node: node)) }
            lanes[index].unasked.append(Step.EarlyCommit(id: id, participant: participant))
        }
        guard roundTime == nil else { return }
        (roundTime, isRoundNew) = (now + Self.roundMilliseconds, true)
    }

    /// Returns whether `advance` must be called, although the transport has no news.
    package func takeNews() -> Bool { exchange(&isRoundNew, with: false) }

    /// The transport must be the same in all calls, until `isEmpty` is true.
    package func advance(_ transport: some TransactionTransport) {
        for index in lanes.indices where !lanes[index].asked.isEmpty { collect(index, transport) }
        if let time = roundTime, transport.now >= time {
            for index in lanes.indices where lanes[index].mayAsk { ask(index, transport) }
            roundTime = lanes.contains { !$0.unasked.isEmpty } ? transport.now + Self.roundMilliseconds : nil
        }
        lanes.removeAll { $0.unasked.isEmpty && $0.asked.isEmpty }
        assert(!lanes.isEmpty || open.isEmpty, "each open transaction waits for a node")
        roundTime.map(transport.wake)
    }

    private func ask(_ index: Int, _ transport: some TransactionTransport) {
        let (node, commits) = (lanes[index].node, exchange(&lanes[index].unasked, with: []))
        assert(!commits.isEmpty, "`asked` must show that an answer is due, or the next question would take it")
        // A member may have gone back to an older version.
        guard transport.topology.map.supports(.earlyCommits), transport.obstacle(to: node) == nil else {
            return leaveToRecovery(commits)
        }
        transport.send(.confirm(commits), to: node)
        lanes[index].asked = commits
    }

    private func collect(_ index: Int, _ transport: some TransactionTransport) {
        guard let result = transport.receive(from: lanes[index].node) else { return }
        let commits = exchange(&lanes[index].asked, with: [])
        guard case .answer(.done, _) = result else { return leaveToRecovery(commits) }
        for commit in commits {
            open[commit.id]?.unconfirmedCount -= 1
            guard let (home, count) = open[commit.id], count == 0 else { continue }
            open[commit.id] = nil
            // A new stream to the home would hide that the stream with its open question has ended.
            let isAsked = lanes.contains { $0.node == home && !$0.asked.isEmpty }
            if isAsked || transport.obstacle(to: home) == nil {
                transport.send(.forget(commit.id, isAnswered: false), to: home)
            }
        }
    }

    private func leaveToRecovery(_ commits: [Step.EarlyCommit]) { for commit in commits { open[commit.id] = nil } }
}
