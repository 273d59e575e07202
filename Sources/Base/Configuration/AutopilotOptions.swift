// The directives of the autopilot.

public struct AutopilotOptions: Equatable, Sendable {
    public var isOn = false
    public var nodeCount = 6
    public var replicaCount = 1
    public var replacementSeconds = 60
    public var balancingSeconds = 300
    public var replacesSickPrimaries = true
}

extension Directive {
    static let autopilot: [Directive] = [
        Directive("cluster-autopilot", \.autopilot.isOn, .boolean)
            .meaning("Lets the nodes form, grow, heal and balance their cluster by themselves."),
        Directive(
            "cluster-recovery",
            \.recovery,
            .text { $0.isEmpty || RecoveryJournal($0) != nil ? nil : "only `apus cluster recover` sets this" },
            .hidden
        )
        .meaning("The work that `apus cluster recover` has begun. Its slots refuse clients, and the autopilot waits."),
        Directive("cluster-autopilot-nodes", \.autopilot.nodeCount, .integer(1...65535))
            .meaning("The number of nodes that must have met before the autopilot first forms a cluster."),
        Directive("cluster-autopilot-replicas", \.autopilot.replicaCount, .integer(0...100))
            .meaning("The number of replicas that the autopilot gives each primary."),
        Directive("cluster-autopilot-replace-after", \.autopilot.replacementSeconds, .time(in: .seconds))
            .meaning("The seconds for which a node is dead before the autopilot replaces and forgets it."),
        Directive("cluster-autopilot-balance-after", \.autopilot.balancingSeconds, .time(in: .seconds))
            .meaning("The seconds for which shards are uneven before the autopilot moves slots; 0 means never."),
        Directive("cluster-autopilot-replace-sick", \.autopilot.replacesSickPrimaries, .boolean)
            .meaning("Lets a fit replica replace a primary whose disk is full or hung, or whose process often stalls."),
    ]
}
