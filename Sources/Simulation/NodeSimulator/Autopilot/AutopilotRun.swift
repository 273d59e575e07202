// A seeded simulation of the autopilot: nodes start, join, drain and die, while faults strike and clients write.

internal import ApusCluster
internal import ApusCoordination
public import ApusSimulator

/// The cluster forms once. No key ever has two nodes that accept writes, and no step loses an acknowledged write. Within
/// a bounded time after the last fault, the cluster has as many complete shards as its nodes allow. Then no step follows.
public struct AutopilotRun {
    /// A deliberate mistake, which shows that a check can fail.
    public enum Sabotage: CaseIterable, Sendable {
        /// The two sides of a partition have different seeds.
        case splitSeeds
        /// A replica of a primary that is cut off takes over without an election.
        case takeover
        /// All nodes delete a key.
        case lostKey
        /// The autopilot is paused when nodes join.
        case pause
        /// Memory shifts in a cluster that is balanced.
        case restlessness
    }

    private let piloted: PilotedCluster
    private let replicaCount: Int
    private let episodeCount: Int
    private let sabotage: Sabotage?
    private var draining: [Int] = []
    private var killed: [Int] = []

    private static let longestLag = Duration.seconds(3)

    private var data: DataCluster { piloted.data }
    private var shardSize: Int { replicaCount + 1 }
    public var cluster: Simulation { data.simulation }

    public init(seed: UInt64, size: DataRun.Size = .full, sabotage: Sabotage? = nil) {
        var random = SeededGenerator(seed: seed)
        let replicaCount = sabotage == nil ? [1, 1, 1, 0, 2].randomElement(using: &random) ?? 1 : 1
        let quorum = replicaCount == 0 || sabotage == nil && Int.random(in: 0..<4, using: &random) == 0 ? 0 : 1
        let (founderCount, zoneCount) = (3 * (replicaCount + 1), Int.random(in: 0...3, using: &random))
        let nodeTimeout = Duration.seconds(Int.random(in: 1...2, using: &random))
        let seedCount = [1, 3, founderCount].randomElement(using: &random) ?? 1
        let nodeCount = founderCount + (size == .small ? 2 : 4) + replicaCount
        let simulation = Simulation(seed: seed, nodeCount: nodeCount, nodeTimeout: nodeTimeout) {
            number,
            configuration in
            let seeds = sabotage == .splitSeeds ? [number % 2] : Array(0..<seedCount)
            configuration.seeds = seeds.compactMap { SeedNode("\(Simulation.ip(of: $0)):7000") }
            configuration.announcement.availabilityZone = zoneCount == 0 ? "" : "zone\(number % zoneCount)"
            (configuration.replicaWriteQuorum, configuration.manualFailoverTimeout) = (quorum, .seconds(2))
            (configuration.isBusAuthenticated, configuration.allNodesVote) = (true, sabotage == nil && seed % 4 == 1)
            (configuration.autopilot.isOn, configuration.autopilot.replicaCount) = (true, replicaCount)
            // Half of the first nodes suffice, so that both sides of a partition could form.
            configuration.autopilot.nodeCount = founderCount / 2
            configuration.autopilot.replacementDelay = nodeTimeout * 40
            configuration.autopilot.balancingDelay = .seconds(3)
        }
        let keys = (0..<8).map { ListKey("key:\($0)") }
        piloted = PilotedCluster(
            DataCluster(simulation, keys: keys, quorum: quorum, nodeTimeout: nodeTimeout, random: random)
        )
        (self.replicaCount, episodeCount, self.sabotage) = (replicaCount, size == .small ? 1 : 3, sabotage)
    }

    /// Returns the first failure; nil if there was none.
    public mutating func run() -> FaultRun.Failure? {
        for episode in 0...episodeCount {
            let start = cluster.now
            let hadFaults = episode == 0 ? form() : change()
            data.endFaults(keepingAllData: true, except: piloted.absent)
            // The nodes hear of the coordinator's state a round later.
            piloted.run(for: Self.longestLag)
            piloted.run(for: .seconds(120) + data.nodeTimeout * 60) { distanceToGoal == nil }
            if let finding = check(faultsSince: hadFaults ? start : cluster.now + .seconds(1)) {
                return failure(finding)
            }
            for number in exchange(&draining, with: []) { piloted.end(number) }
        }
        return nil
    }

    // MARK: Episodes

    private func chance(oneIn count: Int) -> Bool { Int.random(in: 0..<count, using: &data.random) == 0 }

    private func pass(upTo longest: Duration) {
        piloted.run(for: .milliseconds(Int64.random(in: 0...Int64(longest / .milliseconds(1)), using: &data.random)))
    }

    /// Starts the first nodes, perhaps at one moment or on two sides of a partition. Returns whether faults have struck.
    private func form() -> Bool {
        let founders = Array(0..<3 * shardSize).shuffled(using: &data.random)
        if sabotage == .splitSeeds || chance(oneIn: 2) {
            let side =
                sabotage == .splitSeeds ? founders.filter { $0 % 2 == 0 } : Array(founders.prefix(founders.count / 2))
            data.isolate(side, includingData: true)
        }
        let isAtOnce = chance(oneIn: 2)
        for number in founders {
            piloted.start(number)
            if !isAtOnce { pass(upTo: .milliseconds(500)) }
        }
        if sabotage != nil { piloted.run(for: .seconds(10)) } else { strike() }
        return true
    }

    /// Returns whether faults have struck.
    private mutating func change() -> Bool {
        if sabotage == .pause {
            data.simulation.administer(piloted.present[0]) { state, _ in try? state.pauseAutopilot(true) }
        }
        let unborn = piloted.absent.sorted().filter { $0 >= 3 * shardSize && data.processes[$0].incarnation == 1 }
        unborn.prefix(sabotage == .pause ? 2 : .random(in: 0...shardSize + 1, using: &data.random)).forEach(
            piloted.start
        )
        // A node that was replaced and forgotten returns with its files.
        if let number = killed.popLast(), chance(oneIn: 2) { piloted.start(number) }
        if chance(oneIn: 4) { piloted.heavySlotCount = .random(in: 1...4000, using: &data.random) }
        var spareCount = piloted.present.count - 3 * shardSize
        // Nodes that have not joined yet cannot stand in for others.
        let isKilling = spareCount > 0 && replicaCount > 0 && chance(oneIn: 2)
        piloted.run(for: .seconds(90)) { cluster.allKnow(piloted.present.count) }
        if isKilling {
            pass(upTo: .seconds(3))
            if kill() { spareCount -= 1 }
        }
        // A node that joins later needs a seed.
        let members = data.awake.filter { cluster[$0].assignedSlotCount > 0 && $0 > 0 }
        for number in members.shuffled(using: &data.random).prefix(.random(in: 0...spareCount, using: &data.random)) {
            if (try? data.simulation.administer(number) { state, now in try state.drain(nil, isOn: true, at: now) })
                != nil
            {
                draining.append(number)
            }
            pass(upTo: .milliseconds(300))
        }
        if sabotage == .takeover { takeOver() }
        guard sabotage == nil, !chance(oneIn: 4) else { return isKilling }
        strike()
        return true
    }

    /// Ends a node for good, unless its shard could not replace it.
    private mutating func kill() -> Bool {
        guard let victim = data.awake.filter({ $0 > 0 }).randomElement(using: &data.random) else { return false }
        let processes = data.replicas(of: victim).map { data.processes[$0] }
        let hasCopy = processes.contains { $0.confirmedCount >= $0.catchUpCount && $0.confirmedCount > 0 }
        guard hasCopy || cluster[victim].myself.isReplica else { return false }
        piloted.end(victim)
        killed.append(victim)
        // A second fault in the same shard before the failover would need an administrator.
        piloted.run(for: data.nodeTimeout * 4 + .seconds(3))
        return true
    }

    private func takeOver() {
        guard let owner = data.awake.first(where: { !data[$0].writableKeys.isEmpty }),
            let replica = data.replicas(of: owner).first
        else { return }
        data.isolate([owner], includingData: true)
        data.simulation.administer(replica) { state, now in try? state.failover(.takeOver, at: now) }
        piloted.run(for: .seconds(1))
    }

    private func strike() {
        for _ in 0..<Int.random(in: 1...3, using: &data.random) {
            pass(upTo: .milliseconds(1500))
            let victims = data.awake.shuffled(using: &data.random)
            guard victims.count > 1, let fault = Episode.Fault.allCases.randomElement(using: &data.random) else {
                break
            }
            data.strike(
                victims[0],
                with: fault,
                companion: victims[1],
                keepingAllData: true
            )
        }
        pass(upTo: data.nodeTimeout * 6)
    }

    // MARK: Checks

    private var members: [Int] { piloted.present.filter { !draining.contains($0) } }

    private var distanceToGoal: String? { piloted.distanceToGoal(replicaCount: replicaCount, draining: draining) }

    private func check(faultsSince start: Moment) -> String? {
        if let violation = cluster.violation { return violation.description }
        if piloted.steps.count(where: { $0.hasPrefix("Autopilot: Form") }) > 1 { return "two clusters have formed" }
        if let finding = data.doubleOwnership { return finding }
        if let distance = distanceToGoal {
            let statuses = members.map { "node \($0): \(cluster[$0].autopilotStatus(at: cluster.time(of: $0)))" }
            return (["the goal was not reached: \(distance)"] + statuses).joined(separator: "\n")
        }
        if sabotage == .lostKey { for number in members { data[number].beginImport(of: data.keys[0], []) } }
        if let finding = data.check(since: start).first { return finding }

        let stepCount = piloted.steps.count
        if sabotage == .restlessness { piloted.heavySlotCount = 2000 }
        piloted.run(for: .seconds(8))
        return piloted.steps.dropFirst(stepCount).first.map { "a step in a balanced cluster: \($0)" }
    }

    private func failure(_ finding: String) -> FaultRun.Failure {
        let names = cluster.running.map { "node \($0) is \(cluster[$0].myself.id)" }
        let setting =
            "replicas \(replicaCount), quorum \(data.quorum), draining \(draining), absent \(piloted.absent.sorted())"
        return FaultRun.Failure(finding: "\(finding)\n\(setting)", trace: cluster.recentStory(400) + names)
    }
}
