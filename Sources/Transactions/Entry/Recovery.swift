// Closes one intent or decision that its entry node has left open.
//
// It begins with `resolve` even if the decision is on this node, because only an answer proves that it is safe.

internal import ApusCluster

public final class Recovery {
    public struct Errand: Sendable {
        public let id: TransactionID
        let homeSlot: Int
        let isDecidedHere: Bool
    }

    private enum Phase {
        case starting
        case resolving(home: NodeID)
        case finishing(Finishing, home: NodeID)
        /// The last step is on its way.
        case closing(NodeID)
    }

    /// The ledger gives out the errand again after a failure. So a run waits only for links that are being opened.
    private static let longestMilliseconds: Int64 = 500

    private let errand: Errand
    private let start: Int64
    private var phase = Phase.starting

    public init(_ errand: Errand, at now: Int64) { (self.errand, start) = (errand, now) }

    /// Returns nil while it goes on, and then whether the record is closed.
    public func advance(_ courier: some Courier) -> Bool? {
        guard let own = courier.topology.map.ownID else { return false }
        switch phase {
        case .starting:
            guard let home = errand.isDecidedHere ? own : courier.topology.owner(of: errand.homeSlot) else {
                return false
            }
            return send(.resolve(errand.id, homeSlot: errand.homeSlot), to: home, then: .resolving(home: home), courier)
        case .resolving(let home):
            switch courier.receive(from: home) {
            case nil: return nil
            case .answer(.decided(let decision), _):
                phase = .finishing(Finishing(decision, voters: nil), home: home)
                return advance(courier)
            case .answer(.unknown, _) where !errand.isDecidedHere:
                return send(.abort(errand.id, isAnswered: true), to: own, then: .closing(own), courier)
            default: return false
            }
        case .finishing(var finishing, let home):
            guard finishing.advance(courier) else {
                phase = .finishing(finishing, home: home)
                return finishing.problem != nil && !finishing.awaitsAnswer && isOverdue(courier) ? false : nil
            }
            return send(.forget(errand.id, isAnswered: true), to: home, then: .closing(home), courier)
        case .closing(let node):
            guard let delivery = courier.receive(from: node) else { return nil }
            return if case .answer(.done, _) = delivery { true } else { false }
        }
    }

    private func isOverdue(_ courier: some Courier) -> Bool { courier.now - start >= Self.longestMilliseconds }

    private func send(_ step: Step, to node: NodeID, then next: Phase, _ courier: some Courier) -> Bool? {
        guard courier.obstacle(to: node) == nil else {
            guard case .starting = phase, !isOverdue(courier) else { return false }
            courier.wake(at: courier.now + 10)
            return nil
        }
        courier.send(step, to: node)
        phase = next
        return nil
    }
}
