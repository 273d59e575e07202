// A seeded simulation: shards lose their primaries, and no slot may ever be served by two nodes.

public import ApusCluster
import ApusProtocol

/// A cluster with replicas that repeatedly loses primaries, at random moments.
///
/// In a `FaultRun` anything fails at any time, so two nodes may serve the same slot there. This run meets the
/// conditions of the lease (docs/internals/lease.md): clocks are at most 1 % wrong, no administrator acts, and the
/// cluster is healthy for twice the node timeout before the next fault.
public struct FailoverRun {
    public private(set) var cluster: Simulation
    private let primaryCount: Int
    private let nodeTimeout: Duration
    private var random: SeededGenerator
    private var isolated: Int?
    private var replicatedAt = Moment.start
    /// The replication offset given to connected replicas. It grows by one with each call of `replicate`.
    private var offset: UInt64 = 1

    /// The interval between the checks that no slot is served by two nodes.
    private static let step = Duration.milliseconds(20)
    private static let faultCount = 6

    public init(seed: UInt64, configure: (Int, inout ClusterConfiguration) -> Void = { _, _ in }) {
        random = SeededGenerator(seed: seed)
        // Even seeds: five primaries, so that a majority is left when two die. Odd seeds: two replicas per primary,
        // which compete in its failover.
        let replicaCount = seed % 2 == 0 ? 1 : 2
        primaryCount = replicaCount == 1 ? 5 : 3
        nodeTimeout = .seconds(Int.random(in: 1...3, using: &random))
        cluster = Simulation(
            seed: seed,
            nodeCount: primaryCount * (1 + replicaCount),
            nodeTimeout: nodeTimeout,
            configure: configure
        )
    }

    /// Returns the first failure; nil if there was none.
    public mutating func run() -> FaultRun.Failure? {
        guard form() else { return failure("the cluster did not form") }
        for _ in 0..<FailoverRun.faultCount {
            if let finding = run(for: nodeTimeout * 2 + .milliseconds(Int64.random(in: 0...2000, using: &random))) {
                return failure(finding)
            }
            if primaryCount == 5, Bool.random(using: &random) { killTwoPrimaries() } else { isolatePrimary() }
            if let finding = run(for: nodeTimeout * 4) { return failure(finding) }
            heal()
            if let finding = run(for: .seconds(60) + nodeTimeout * 20, until: { $0.isWell }) { return failure(finding) }
            guard isWell else { return failure("the cluster did not recover\n" + report) }
        }
        return nil
    }

    private var isWell: Bool { cluster.allKnow(cluster.nodeCount) && cluster.allNodesAgree && cluster.isServing }
    private var report: String { cluster.disagreements.joined(separator: "\n") }

    private mutating func form() -> Bool {
        cluster.shareSlots(amongFirst: primaryCount)
        for number in 1..<cluster.nodeCount { try? cluster.meet(0, number) }
        let count = cluster.nodeCount
        guard cluster.run(within: .seconds(60), until: { $0.allKnow(count) && $0.allNodesAgree }) else { return false }
        cluster.addReplicas(ofFirst: primaryCount)
        for number in 0..<count {
            let drift = [-10_000, 0, 10_000].randomElement(using: &random) ?? 0
            cluster.driftClock(of: number, perMillion: Int64(drift))
        }
        return run(for: .seconds(60), until: { $0.isWell }) == nil && isWell
    }

    // MARK: Faults

    private mutating func isolatePrimary() {
        guard let number = primaries.randomElement(using: &random) else { return }
        isolated = number
        cluster.partition([number])
    }

    /// Kills two primaries and delays the packets of all replicas. Both shards may then hold elections at the same
    /// time, and two candidates may ask for votes in the same epoch.
    private mutating func killTwoPrimaries() {
        let milliseconds = nodeTimeout / .milliseconds(1)
        for number in 0..<cluster.nodeCount where !primaries.contains(number) {
            cluster.slow(number, byMilliseconds: Int64.random(in: 0...Int64(milliseconds / 4), using: &random))
        }
        for number in primaries.shuffled(using: &random).prefix(2) { cluster.crash(number, silently: true) }
    }

    private mutating func heal() {
        isolated = nil
        cluster.heal()
        for number in 0..<cluster.nodeCount where !cluster.running.contains(number) { cluster.start(number) }
    }

    private var primaries: [Int] { cluster.running.filter { cluster[$0].myself.isVotingPrimary } }

    // MARK: Time

    /// - Returns: what went wrong, if anything did.
    private mutating func run(for limit: Duration, until isDone: (FailoverRun) -> Bool = { _ in false }) -> String? {
        let end = cluster.now + limit
        while cluster.now < end {
            cluster.run(for: FailoverRun.step)
            if let violation = cluster.violation { return violation.description }
            if let finding = slotsServedTwice { return finding }
            guard cluster.now - replicatedAt >= .milliseconds(100) else { continue }
            replicatedAt = cluster.now
            replicate()
            if isDone(self) { return nil }
        }
        return nil
    }

    /// Tells each replica that can reach its primary that it is up to date. No data are copied.
    private mutating func replicate() {
        offset += 1
        for number in cluster.running where number != isolated {
            guard let index = cluster[number].myself.replicaOf else { continue }
            let primary = cluster[number].nodes[index].id
            guard cluster.running.contains(where: { $0 != isolated && cluster[$0].myself.id == primary }) else {
                continue
            }
            cluster.handle(.upToDate(cluster.time(of: number)), on: number)
            cluster.handle(.replicationOffset(offset), on: number)
        }
    }

    private var slotsServedTwice: String? {
        let serving = cluster.running.filter { cluster[$0].servesClients(at: cluster.time(of: $0)) }
        for (position, one) in serving.enumerated() {
            for other in serving[..<position] {
                let shared = cluster[one].myself.slots.intersection(cluster[other].myself.slots)
                guard shared.isEmpty else {
                    return "\(cluster.now): nodes \(other) and \(one) both serve the slots \(shared)"
                }
            }
        }
        return nil
    }

    private func failure(_ finding: String) -> FaultRun.Failure {
        FaultRun.Failure(finding: finding, trace: cluster.recentEvents(400))
    }
}
