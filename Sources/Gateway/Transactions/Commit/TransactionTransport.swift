// Carries the steps of one transaction to the nodes. The gateway does it with streams, and the simulator in memory.

public import ApusCluster

public protocol TransactionTransport: AnyObject {
    var topology: Topology { get }
    /// In steady milliseconds.
    var now: Int64 { get }
    /// The node of each slot in which the client watches keys; nil if a watch was lost.
    var watches: [Int: NodeID]? { get }

    /// Returns why `send` must not be called for a node now.
    func obstacle(to node: NodeID) -> LinkFailure?
    /// Whether a node without an obstacle has announced that it reads `Step.Decide.Options`.
    func takesOptions(_ node: NodeID) -> Bool
    /// The time of the network alone to a node without an obstacle; 0 if it is not known.
    func roundTripMicroseconds(to node: NodeID) -> Int64
    /// The node must owe no answer, unless the step has none. A node that was disconnected gets no such step.
    func send(_ step: Step, to node: NodeID)
    /// Returns the result of the last step that has an answer; nil if it is still on its way.
    func receive(from node: NodeID) -> StepResult?
    /// Ends the node's remote session. Its last step may or may not run.
    func disconnect(on node: NodeID)
    /// Asks to be advanced at this time at the latest.
    func wake(at time: Int64)
}

public struct LinkFailure {
    let reason: String
    /// Whether waiting is useless.
    let isFinal: Bool
    /// Whether the link is only new, and nothing suggests a fault of its node.
    let isConnecting: Bool

    public init(_ reason: String, isFinal: Bool = false, isConnecting: Bool = false) {
        self.reason = reason
        self.isFinal = isFinal
        self.isConnecting = isConnecting
    }
}

public enum StepResult {
    case answer(StepAnswer, replies: [UInt8])
    /// The step may or may not have run.
    case lost(reason: String)

    /// For a step that changes nothing by itself, so that its loss only ends the attempt.
    func answer() throws(AttemptFailure) -> StepAnswer {
        switch self {
        case .answer(let answer, _): return answer
        case .lost(let reason): throw .unavailable(reason: reason)
        }
    }
}

extension TransactionTransport {
    func requireLink(to node: NodeID) throws(AttemptFailure) {
        guard let obstacle = obstacle(to: node) else { return }
        if obstacle.isConnecting { throw .connecting(reason: obstacle.reason) }
        throw obstacle.isFinal ? .final(.unreachable(reason: obstacle.reason)) : .unavailable(reason: obstacle.reason)
    }
}
