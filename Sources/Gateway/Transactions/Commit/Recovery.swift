// Closes one intent or decision that its entry node has left open.
//
// It begins with `resolve` even if the decision is on this node, because only an answer proves that it is safe.

internal import ApusCluster

public final class Recovery {
    public struct InDoubt: Sendable {
        public let id: TransactionID
        let homeSlot: Int
        let isDecidedHere: Bool
    }

    private enum Phase {
        case starting
        case resolving(home: NodeID)
        case committing(CommitPhase, home: NodeID)
        /// The last step is on its way.
        case closing(NodeID)
    }

    /// The transaction table gives out the transaction again after a failure. So a run waits only for links that are
    /// being opened.
    private static let longestMilliseconds: Int64 = 500

    private let transaction: InDoubt
    private let start: Int64
    private var phase = Phase.starting

    public init(_ transaction: InDoubt, at now: Int64) {
        self.transaction = transaction
        start = now
    }

    /// Returns nil while it goes on, and then whether the record is closed.
    public func advance(_ transport: some TransactionTransport) -> Bool? {
        guard let own = transport.topology.map.ownID else { return false }
        switch phase {
        case .starting:
            guard let home = transaction.isDecidedHere ? own : transport.topology.owner(of: transaction.homeSlot) else {
                return false
            }
            return send(
                .resolve(transaction.id, homeSlot: transaction.homeSlot),
                to: home,
                then: .resolving(home: home),
                transport
            )
        case .resolving(let home):
            switch transport.receive(from: home) {
            case nil: return nil
            case .answer(.decided(let decision), _):
                phase = .committing(CommitPhase(decision, voters: nil), home: home)
                return advance(transport)
            case .answer(.unknown, _) where !transaction.isDecidedHere:
                return send(.abort(transaction.id, isAnswered: true), to: own, then: .closing(own), transport)
            default: return false
            }
        case .committing(var committing, let home):
            guard committing.advance(transport) else {
                phase = .committing(committing, home: home)
                return committing.problem != nil && !committing.awaitsAnswer && isOverdue(transport) ? false : nil
            }
            return send(.forget(transaction.id, isAnswered: true), to: home, then: .closing(home), transport)
        case .closing(let node):
            guard let result = transport.receive(from: node) else { return nil }
            return if case .answer(.done, _) = result { true } else { false }
        }
    }

    private func isOverdue(_ transport: some TransactionTransport) -> Bool {
        transport.now - start >= Self.longestMilliseconds
    }

    private func send(_ step: Step, to node: NodeID, then next: Phase, _ transport: some TransactionTransport) -> Bool?
    {
        guard transport.obstacle(to: node) == nil else {
            guard case .starting = phase, !isOverdue(transport) else { return false }
            transport.wake(at: transport.now + 10)
            return nil
        }
        transport.send(step, to: node)
        phase = next
        return nil
    }
}
