// The settings of the autopilot. docs/internals/autopilot.md explains how its parts work together.

public struct AutopilotSettings: Equatable, Sendable {
    /// (`cluster-autopilot`)
    public var isOn = false
    /// Whether `apus cluster recover` is at work.
    public var waitsForRecovery = false
    /// How many nodes must have met before the cluster first forms (`cluster-autopilot-nodes`).
    public var nodeCount = 6
    /// The replicas of each primary (`cluster-autopilot-replicas`).
    public var replicaCount = 1
    /// How long a node is dead before it is replaced (`cluster-autopilot-replace-after`).
    public var replacementDelay = Duration.seconds(60)
    /// How long an imbalance lasts before slots move; zero means never (`cluster-autopilot-balance-after`).
    public var balancingDelay = Duration.seconds(300)
    /// (`cluster-autopilot-replace-sick`)
    public var replacesSickPrimaries = true

    public init() {}
}
