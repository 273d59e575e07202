// Brings a decision to all participants, wherever their slots are now.

internal import ApusCluster

struct Finishing {
    private struct Participant {
        let order: Decision.Order
        /// The node that gets the next step, if it is not the owner of the slot.
        var hint: (node: NodeID, isAsking: Bool)?
        /// The node that owes an answer.
        var asked: NodeID?
        var nextTime: Int64 = 0
        var isDone = false
    }

    private static let pauseMilliseconds: Int64 = 20

    let decision: Decision
    /// The replies of each participant; nil if they are lost.
    private(set) var replies: [[UInt8]?]
    /// Why a participant had to be asked again.
    private(set) var problem: String?
    /// The nodes that have confirmed.
    private(set) var nodes: [NodeID] = []
    private var participants: [Participant]
    private let isForClient: Bool

    /// - Parameter nodes: those that have voted; nil if there is no client.
    init(_ decision: Decision, voters nodes: [NodeID]?) {
        (self.decision, isForClient) = (decision, nodes != nil)
        participants = decision.orders.map { Participant(order: $0) }
        replies = decision.orders.map { _ in nil }
        for (index, node) in zip(participants.indices, nodes ?? []) { participants[index].hint = (node, false) }
    }

    var awaitsAnswer: Bool { participants.contains { $0.asked != nil } }

    /// Returns whether all have confirmed.
    mutating func advance(_ courier: some Courier) -> Bool {
        for index in participants.indices where participants[index].asked != nil { collect(index, courier) }
        for index in participants.indices where !participants[index].isDone && participants[index].asked == nil {
            ask(index, courier)
        }
        return participants.allSatisfy(\.isDone)
    }

    func hangUp(_ courier: some Courier) { participants.compactMap(\.asked).forEach(courier.hangUp) }

    private mutating func ask(_ index: Int, _ courier: some Courier) {
        let participant = participants[index]
        guard courier.now >= participant.nextTime else { return courier.wake(at: participant.nextTime) }
        guard let node = participant.hint?.node ?? courier.topology.owner(of: participant.order.seat.slot) else {
            return pause(index, because: "no node serves slot \(participant.order.seat.slot)", courier)
        }
        if let obstacle = courier.obstacle(to: node) { return pause(index, because: obstacle.reason, courier) }
        guard !participants.contains(where: { $0.asked == node }) else { return }
        let request = Step.Finish(
            id: decision.id,
            time: decision.time,
            order: participant.order,
            isAsking: participant.hint?.isAsking == true,
            isForClient: isForClient
        )
        courier.send(.finish(request), to: node)
        participants[index].asked = node
    }

    private mutating func collect(_ index: Int, _ courier: some Courier) {
        guard let node = participants[index].asked, let delivery = courier.receive(from: node) else { return }
        participants[index].asked = nil
        switch delivery {
        case .answer(.done, let bytes):
            (participants[index].isDone, replies[index]) = (true, bytes)
            nodes.append(node)
        case .answer(.unknown, _): participants[index].isDone = true
        case .answer(.departed(_, let target), _): participants[index].hint = (target, true)
        case .answer(.later(let reason, _), _), .answer(.refused(let reason), _), .lost(let reason):
            pause(index, because: reason, courier)
        case .answer: pause(index, because: "a node has given an unexpected answer", courier)
        }
    }

    private mutating func pause(_ index: Int, because reason: String, _ courier: some Courier) {
        (participants[index].hint, participants[index].nextTime) = (nil, courier.now + Self.pauseMilliseconds)
        problem = reason
        courier.wake(at: participants[index].nextTime)
    }
}
