// Tests the rounds in which an entry node asks participants to confirm their early commits, with answers in any order.

import ApusCluster
import ApusProtocol
import Testing

@testable import ApusGateway
@testable import ApusNodeSimulator
@testable import ApusTransactions

/// Answers a question when the test says so.
private final class Transport: TransactionTransport {
    let topology = GatewayCluster.warm().workers[0].gateway.topology
    var now: Int64 = 0
    let watches: [Int: NodeID]? = [:]
    private(set) var forgotten: [TransactionID] = []
    /// For each transaction, the nodes that have sent their answer.
    private(set) var confirmed: [TransactionID: Set<NodeID>] = [:]
    private var questions: [NodeID: [[Step.EarlyCommit]]] = [:]
    private var answerCounts: [NodeID: Int] = [:]

    func answer(from node: NodeID) {
        guard questions[node]?.isEmpty == false, let commits = questions[node]?.removeFirst() else { return }
        for commit in commits { confirmed[commit.id, default: []].insert(node) }
        answerCounts[node, default: 0] += 1
    }

    func send(_ step: Step, to node: NodeID) {
        if case .confirm(let commits) = step {
            #expect(!commits.isEmpty && questions[node, default: []].isEmpty && answerCounts[node, default: 0] == 0)
            questions[node, default: []].append(commits)
        } else if case .forget(let id, _) = step {
            forgotten.append(id)
        }
    }

    func receive(from node: NodeID) -> StepResult? {
        guard answerCounts[node, default: 0] > 0 else { return nil }
        answerCounts[node]? -= 1
        return .answer(.done, replies: [])
    }

    func obstacle(to node: NodeID) -> LinkFailure? { nil }
    func takesOptions(_ node: NodeID) -> Bool { true }
    func roundTripMicroseconds(to node: NodeID) -> Int64 { 0 }
    func disconnect(on node: NodeID) {}
    func wake(at time: Int64) {}
}

@Test(arguments: 1...20 as ClosedRange<UInt64>)
func `a home forgets each early commit once, and only after all its participants have confirmed it`(seed: UInt64) {
    var random = Random(state: seed)
    let (commits, transport) = (EarlyCommits(), Transport())
    let nodes = transport.topology.map.members.map(\.id)
    var participants: [TransactionID: Set<NodeID>] = [:]

    for turn in 0..<400 as Range<UInt64> {
        transport.now += .random(in: 0...25, using: &random)
        if turn < 200, Bool.random(using: &random) {
            let id = TransactionID(origin: 1, number: turn)
            let chosen = nodes.shuffled(using: &random).prefix(.random(in: 1...2, using: &random))
            participants[id] = Set(chosen)
            let awaited = chosen.map { (node: $0, participant: ParticipantID(part: 1, slot: 0)) }
            commits.add(id, home: nodes[0], awaiting: awaited, at: transport.now)
        }
        for node in nodes where Bool.random(using: &random) { transport.answer(from: node) }
        commits.advance(transport)
        #expect(transport.forgotten.allSatisfy { transport.confirmed[$0] == participants[$0] })
    }

    #expect(commits.isEmpty && transport.forgotten.sorted() == participants.keys.sorted())
}
