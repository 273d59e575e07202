// The rounds and the pace of the coordinator. A round asks all working members for a report, and ends with at most one
// step. Nothing here outlasts the role.

internal import ApusCluster

struct AutopilotCoordinator: Sendable {
    private(set) var round: UInt64
    private(set) var reports: [NodeID: Report] = [:]
    /// The number of working members at the last tick.
    var memberCount = 0
    /// When the present round began; nil between two rounds.
    private var askedAt: Instant?
    private var nextRoundAt: Instant?
    private var last: (step: AutopilotDecision.Step, time: Instant, repetitionCount: Int)?
    /// Since when all shards are complete, and since when they are uneven.
    private var calmSince: Instant?
    private var unevenSince: Instant?
    private var balancedAt: Instant?

    static let idleInterval = Duration.seconds(1)
    /// How long a round waits for reports, and a report for its order.
    static let patience = Duration.seconds(2)

    init(firstRound: UInt64) { round = firstRound }

    /// Whether the last decision has found nothing to repair.
    private(set) var isHealed = false

    var isAsking: Bool { askedAt != nil }
    var hasAllReports: Bool { reports.count >= memberCount }

    func hasOrdered(after time: Instant) -> Bool { (last?.time).isAfter(time) }

    func isOverdue(at now: Instant) -> Bool { askedAt.map { now - $0 >= Self.patience / 2 } ?? false }

    /// Returns whether a round begins.
    mutating func beginRound(at now: Instant) -> Bool {
        guard askedAt == nil, now >= nextRoundAt ?? now else { return false }
        (round, reports, askedAt) = (round &+ 1, [:], now)
        return true
    }

    mutating func add(_ report: Report, from id: NodeID, round: UInt64) {
        if isAsking, round == self.round { reports[id] = report }
    }

    /// - Parameter isHurried: whether the next round begins at the next tick.
    mutating func endRound(isHurried: Bool, at now: Instant) {
        (askedAt, nextRoundAt) = (nil, isHurried ? now : now + Self.idleInterval)
    }

    /// Returns nil if nothing needs to be done.
    mutating func decide(_ fleet: Fleet, _ configuration: ClusterConfiguration, at now: Instant) -> AutopilotDecision? {
        let policy = Policy(
            fleet,
            replicaCount: configuration.autopilot.replicaCount,
            writeQuorum: configuration.replicaWriteQuorum,
            mayAddShards: !configuration.allowsCrossSlot
        )
        let needed = policy.next()
        let absent = fleet.shards.lazy.flatMap(\.others).first { $0.stays && !$0.has(.isInStep) }
        isHealed = false
        guard needed?.step == nil, absent == nil,
            fleet.shards.allSatisfy({ $0.primary.isUp && $0.primary.stays && !$0.awaitsCopy })
        else {
            (calmSince, unevenSince) = (nil, nil)
            return needed.map { paced($0, at: now) }
                ?? absent.map {
                    .wait("\($0.name) \($0.isUp ? "has not copied its primary yet" : "is dead, and may return").")
                }
        }
        isHealed = needed == nil
        // Balancing would work against an administrator who merges shards that exist all the same.
        guard !configuration.allowsCrossSlot else { return needed }
        let optional = improvement(of: Balancer(fleet), configuration, at: now)
        return optional?.step != nil ? optional.map { paced($0, at: now) } : needed ?? optional
    }

    private mutating func improvement(of balancer: Balancer, _ configuration: ClusterConfiguration, at now: Instant)
        -> AutopilotDecision?
    {
        let calmStart = calmSince ?? now
        calmSince = calmStart
        if let failover = balancer.spreadPrimaries() {
            // A node that has just returned may fail again.
            return now - calmStart >= configuration.nodeTimeout * 2
                ? failover : .wait(failover.reason + " A failover follows soon.")
        }
        let delay = configuration.autopilot.balancingDelay
        let hasLasted = unevenSince.map { now - $0 >= delay } ?? false
        // Balancing ends at a smaller difference than it begins, so that noise does not start it again.
        guard delay > .zero, let move = balancer.evenOut(tolerance: hasLasted ? 0.1 : 0.2) else {
            unevenSince = nil
            return nil
        }
        unevenSince = unevenSince ?? now
        // The load needs time to show the last move.
        let hasRested = balancedAt.map { now - $0 >= min(delay, .seconds(30)) } ?? true
        return hasLasted && hasRested || move.step == nil ? move : .wait(move.reason + " Slots move if that lasts.")
    }

    /// A step that has had no effect is repeated after delays that double up to half a minute.
    private mutating func paced(_ decision: AutopilotDecision, at now: Instant) -> AutopilotDecision {
        guard let step = decision.step else { return decision }
        var repetitionCount = 0
        if let last, last.step == step, now - last.time < .seconds(60) {
            guard now - last.time >= .milliseconds(250 << min(last.repetitionCount, 7)) else {
                return .wait("\(decision.sentence) That has not succeeded yet. The logs of both nodes say why.")
            }
            repetitionCount = last.repetitionCount + 1
        }
        last = (step, now, repetitionCount)
        if decision.isBalancing { balancedAt = now }
        return decision
    }
}

extension ClusterLayout {
    /// The autopilot's next step, if all members work and are in step. `./bench autopilot` measures its time.
    package func autopilotStep(replicaCount: Int) -> String? {
        let fleet = Fleet(
            members.map { Fleet.Member(place: $0, shard: ShardID($0.id), report: Report(flags: .isInStep)) }
        )
        var (coordinator, configuration) = (AutopilotCoordinator(firstRound: 0), ClusterConfiguration(port: 0))
        configuration.autopilot.replicaCount = replicaCount
        return coordinator.decide(fleet, configuration, at: Instant(milliseconds: 0))?.sentence
    }
}
