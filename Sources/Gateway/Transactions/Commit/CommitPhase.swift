// Brings a decision to all participants, wherever their slots are now.

internal import ApusCluster

struct CommitPhase {
    private struct Progress {
        let writeSet: CommitDecision.WriteSet
        /// The node that gets the next step, if it is not the owner of the slot.
        var hint: (node: NodeID, isAsking: Bool)?
        /// The node that owes an answer.
        var asked: NodeID?
        var nextTime: Int64 = 0
        var isDone = false
    }

    private static let pauseMilliseconds: Int64 = 20

    let decision: CommitDecision
    /// The replies of each participant; nil if they are lost.
    private(set) var replies: [[UInt8]?]
    /// Why a participant had to be asked again.
    private(set) var problem: String?
    /// The nodes that have committed.
    private(set) var nodes: [NodeID] = []
    /// The participants whose commits are not safe yet.
    private(set) var early: [(node: NodeID, participant: ParticipantID)] = []
    private var participants: [Progress]
    private let isForClient: Bool
    private let takesEarlyAnswers: Bool

    /// - Parameters:
    ///   - nodes: the nodes that have voted; nil if there is no client.
    ///   - takesEarlyAnswers: whether the caller passes `early` on to `EarlyCommits`.
    init(_ decision: CommitDecision, voters nodes: [NodeID]?, takesEarlyAnswers: Bool = false) {
        self.decision = decision
        self.takesEarlyAnswers = takesEarlyAnswers
        isForClient = nodes != nil
        participants = decision.writeSets.map { Progress(writeSet: $0) }
        replies = decision.writeSets.map { _ in nil }
        for (index, node) in zip(participants.indices, nodes ?? []) { participants[index].hint = (node, false) }
    }

    var awaitsAnswer: Bool { participants.contains { $0.asked != nil } }

    /// Returns whether all have committed.
    mutating func advance(_ transport: some TransactionTransport) -> Bool {
        for index in participants.indices where participants[index].asked != nil { collect(index, transport) }
        for index in participants.indices where !participants[index].isDone && participants[index].asked == nil {
            ask(index, transport)
        }
        return participants.allSatisfy(\.isDone)
    }

    func disconnect(_ transport: some TransactionTransport) {
        participants.compactMap(\.asked).forEach(transport.disconnect)
    }

    private mutating func ask(_ index: Int, _ transport: some TransactionTransport) {
        let progress = participants[index]
        assert(!progress.isDone && progress.asked == nil)
        guard transport.now >= progress.nextTime else { return transport.wake(at: progress.nextTime) }
        guard let node = progress.hint?.node ?? transport.topology.owner(of: progress.writeSet.participant.slot) else {
            return pause(index, because: "no node serves slot \(progress.writeSet.participant.slot)", transport)
        }
        if let obstacle = transport.obstacle(to: node) { return pause(index, because: obstacle.reason, transport) }
        guard !participants.contains(where: { $0.asked == node }) else { return }
        let request = Step.Commit(
            id: decision.id,
            time: decision.time,
            writeSet: progress.writeSet,
            isAsking: progress.hint?.isAsking == true,
            isForClient: isForClient,
            mayAnswerEarly: takesEarlyAnswers && transport.topology.map.supports(.earlyCommits)
        )
        transport.send(.commit(request), to: node)
        participants[index].asked = node
    }

    private mutating func collect(_ index: Int, _ transport: some TransactionTransport) {
        guard let node = participants[index].asked, let result = transport.receive(from: node) else { return }
        participants[index].asked = nil
        switch result {
        case .answer(.committedEarly, let bytes) where takesEarlyAnswers:
            early.append((node, participants[index].writeSet.participant))
            fallthrough
        case .answer(.done, let bytes):
            participants[index].isDone = true
            replies[index] = bytes
            nodes.append(node)
        case .answer(.unknown, _): participants[index].isDone = true
        case .answer(.departed(_, let target), _): participants[index].hint = (target, true)
        case .answer(.later(let reason, _), _), .answer(.refused(let reason), _), .lost(let reason):
            pause(index, because: reason, transport)
        case .answer: pause(index, because: "a node has given an unexpected answer", transport)
        }
    }

    private mutating func pause(_ index: Int, because reason: String, _ transport: some TransactionTransport) {
        participants[index].hint = nil
        participants[index].nextTime = transport.now + Self.pauseMilliseconds
        problem = reason
        transport.wake(at: participants[index].nextTime)
    }
}
