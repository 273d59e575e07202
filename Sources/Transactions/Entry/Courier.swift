// Carries the steps of one transaction to the nodes. The gateway does it with streams, and the simulator in memory.

public import ApusCluster

public protocol Courier: AnyObject {
    var topology: Topology { get }
    /// In steady milliseconds.
    var now: Int64 { get }
    /// The node of each slot in which the client watches keys; nil if a watch was lost.
    var watches: [Int: NodeID]? { get }

    /// Returns why `send` must not be called for a node now.
    func obstacle(to node: NodeID) -> Obstacle?
    /// The node must owe no answer, unless the step has none. A node that was hung up on gets no such step.
    func send(_ step: Step, to node: NodeID)
    /// Returns the result of the last step that has an answer; nil if it is still on its way.
    func receive(from node: NodeID) -> Delivery?
    /// Ends the node's remote session. Its last step may or may not run.
    func hangUp(on node: NodeID)
    /// Asks to be advanced at this time at the latest.
    func wake(at time: Int64)
}

public struct Obstacle {
    let reason: String
    /// Whether waiting is useless.
    let isFinal: Bool

    public init(_ reason: String, isFinal: Bool = false) { (self.reason, self.isFinal) = (reason, isFinal) }
}

public enum Delivery {
    case answer(Answer, replies: [UInt8])
    /// The step may or may not have run.
    case lost(reason: String)
}
