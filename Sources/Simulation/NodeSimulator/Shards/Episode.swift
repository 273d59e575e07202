// One episode of a `DataRun`: an operation, and the faults that meet it.

/// At most one node of each shard fails, as a write quorum of 1 allows.
public struct Episode: Sendable {
    public enum Operation: CaseIterable, Sendable {
        /// No administrator acts.
        case none
        case plannedFailover
        case migration
    }

    public enum Victim: CaseIterable, Sendable {
        /// The primary that fails over, or the source of the migration.
        case source
        /// The replica that is to replace it.
        case sourceReplica
        /// The primary of the other shard with data, which is the target of the migration.
        case target
        case targetReplica
        /// A primary without data.
        case voter

        fileprivate var shard: Int {
            switch self {
            case .source, .sourceReplica: 0
            case .target, .targetReplica: 1
            case .voter: 2
            }
        }
    }

    public enum Fault: CaseIterable, Sendable {
        /// The process dies, and starts again when the faults end.
        case crash
        /// The process dies, and starts again at once.
        case restart
        case stop
        case isolation
        /// The node and one of its shard are isolated. They satisfy the write quorum, but cannot reach the majority.
        case isolationWithCompanion
        /// Only the bus is cut. Replication and migration go on.
        case busCut
        /// The node's packets on the bus are lost, but it hears the others.
        case mute
        /// The node hears nothing on the bus, but its packets arrive.
        case deaf
        /// Each direction between the node and each other node is cut with a probability of one half.
        case randomCuts
    }

    public struct Blow: Sendable {
        let victim: Victim
        let fault: Fault
        /// The number of steps of the hand-over after which the fault comes; nil for a random one.
        let stepCount: Int?

        public init(_ victim: Victim, _ fault: Fault, afterSteps stepCount: Int? = nil) {
            (self.victim, self.fault, self.stepCount) = (victim, fault, stepCount)
        }
    }

    let operation: Operation
    let blows: [Blow]

    public init(_ operation: Operation, _ blows: Blow...) { (self.operation, self.blows) = (operation, blows) }

    init(using random: inout some RandomNumberGenerator) {
        operation = Operation.allCases.randomElement(using: &random) ?? .none
        let victims = (Victim.allCases + [.source, .target]).shuffled(using: &random)
        let restartsTogether = Int.random(in: 0..<8, using: &random) == 0
        var blows: [Blow] = []
        for victim in victims.prefix(restartsTogether ? 5 : [1, 1, 2, 3].randomElement(using: &random) ?? 1)
        where !blows.contains(where: { $0.victim.shard == victim.shard }) {
            blows.append(
                Blow(victim, restartsTogether ? .restart : Fault.allCases.randomElement(using: &random) ?? .crash)
            )
        }
        self.blows = blows
    }
}
