// The settings of the autopilot. docs/internals/autopilot.md explains how its parts work together.

public struct AutopilotSettings: Equatable, Sendable {
    /// (`cluster-autopilot`)
    public var isOn = false
    /// How many nodes must have met before the cluster first forms (`cluster-autopilot-nodes`).
    public var nodeCount = 6
    /// The replicas of each primary (`cluster-autopilot-replicas`).
    public var replicaCount = 1
    /// How long a node is dead before it is replaced (`cluster-autopilot-replace-after`).
    public var replacementDelay = Duration.seconds(60)
    /// How long an imbalance lasts before slots move; zero means never (`cluster-autopilot-balance-after`).
    public var balancingDelay = Duration.seconds(300)

    public init() {}
}

/// The server's measurements for the autopilot.
public struct NodeUsage: Equatable, Sendable {
    /// The memory of keys and values.
    public var dataBytes = 0
    /// The memory that is left below `maxmemory`; nil without a limit.
    public var freeBytes: Int?
    /// The CPU time of the last seconds, in thousandths of one core.
    public var load = 0
    /// Whether slots move atomically from or to this node.
    public var isMigrating = false
    /// Whether the node refuses writes, because of its disk or a lack of replicas.
    public var refusesWrites = false

    public init() {}
}

/// The autopilot's present activity, for CLUSTER PLAN.
public struct AutopilotStatus: Equatable, Sendable {
    public enum State: String, Sendable {
        case off, paused, forming, working, waiting, idle
    }

    public let state: State
    /// The step that is being carried out, as a sentence; empty if there is none.
    public var step = ""
    /// Why that step is taken, or why none is.
    public var reason = ""
}
