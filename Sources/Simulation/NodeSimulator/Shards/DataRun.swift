// A seeded simulation in which faults meet failovers and slot migrations. It checks for lost acknowledged writes.

internal import ApusCluster
internal import ApusProtocol
public import ApusSimulator

/// Three to five primaries. Two of them have keys, and one or two replicas.
///
/// No key may ever have two nodes that accept writes. With `replica-write-quorum 1`, no acknowledged write may be lost.
/// Without a quorum, only writes around a failure may be lost. After each episode, the cluster must recover, the nodes
/// of a shard must have the same data, and no node may have the keys of another shard.
public struct DataRun {
    public enum Size: Int, Sendable {
        /// One episode, for very many seeds.
        case small = 1
        case full = 5
    }

    /// Whether clients also send transactions across shards.
    public enum Transactions: Sendable {
        case none, isolated
        /// No command waits for reserved keys. The checks must notice that.
        case withoutLocks
        /// All writes of a pipeline leave at once. The checks must notice that.
        case withoutOrder
        /// One node poses as Apus 1.1, so that scripts run on copies of their keys.
        case besideApus11
        /// They must also be whole in each cut of the logs, which needs the clock in the messages.
        case archived, archivedWithoutClock
    }

    private let data: DataCluster
    private let size: Size
    private let episode: Episode?
    /// The nodes of the two shards with keys, and the other primaries. The first of each is its first primary.
    private let shards: [[Int]]
    /// Whether the second shard begins without slots.
    private let hasEmptyShard: Bool
    /// Whether a process keeps all changes in a restart. Without a quorum, nothing else would protect old writes.
    private let keepsAllData: Bool
    private var migration: SimulatedMigration?

    /// - Parameters:
    ///   - episode: the episode to repeat, in three shards with two replicas and a write quorum. By default, the seed
    ///     chooses these.
    ///   - usesClassicHandOvers: whether the nodes follow the rules of Redis, which lose writes.
    public init(
        seed: UInt64,
        size: Size = .full,
        episode: Episode? = nil,
        usesClassicHandOvers: Bool = false,
        transactions: Transactions = .none
    ) {
        var random = SeededGenerator(seed: seed)
        func choose<Value>(_ usual: Value, _ others: Value...) -> Value {
            episode == nil ? ([usual] + others).randomElement(using: &random) ?? usual : usual
        }
        let (quorum, primaryCount, replicaCount) = (choose(1, 1, 1, 0), choose(3, 3, 4, 5), choose(2, 2, 1))
        (hasEmptyShard, keepsAllData) = (
            primaryCount > 3 && choose(false, false, true), quorum == 0 || choose(false, false, true)
        )
        let nodeTimeout = Duration.seconds(Int.random(in: 1...3, using: &random))
        let nodeCount = primaryCount + 2 * replicaCount
        var simulation = Simulation(seed: seed, nodeCount: nodeCount, nodeTimeout: nodeTimeout) {
            number,
            configuration in
            if transactions == .besideApus11, number == 2 { configuration.featureLevel = .apus11 }
            configuration.replicaWriteQuorum = quorum
            configuration.allowsReplicaMigration = false
            configuration.manualFailoverTimeout = .seconds(2)
        }
        simulation.usesClassicHandOvers = usesClassicHandOvers
        let ownedCount = hasEmptyShard ? slotCount / (primaryCount - 1) : slotCount * 2 / primaryCount
        let keys = (0..<40).map { ListKey("key:\($0)") }.filter { $0.slot < ownedCount }.prefix(6)
        data = DataCluster(simulation, keys: Array(keys), quorum: quorum, nodeTimeout: nodeTimeout, random: random)
        let replicas = Array(primaryCount..<nodeCount)
        shards = [[0] + replicas.prefix(replicaCount), [1] + replicas.suffix(replicaCount), Array(2..<primaryCount)]
        (self.size, self.episode) = (size, episode)
        if [.archived, .archivedWithoutClock].contains(transactions) {
            data.archive = SimulatedArchive(carriesClock: transactions == .archived)
        }
        if transactions != .none {
            data.transactions = SimulatedTransactions(in: data, kind: transactions)
        }
    }

    public var cluster: Simulation { data.simulation }

    /// The transactions whose clients have got their replies.
    public var transactionCount: Int { transactionCounts.values.reduce(0, +) }
    public var transactionCounts: [RequestForm: Int] { data.transactions?.doneCounts ?? [:] }
    /// The runs of pipelines, and those among them that were cut short.
    public var runCounts: (all: Int, shortened: Int) { data.transactions?.runCounts ?? (0, 0) }

    /// Returns the first failure; nil if there was none.
    public mutating func run() -> FaultRun.Failure? {
        guard form() else { return failure("the cluster did not form") }
        for _ in 0..<size.rawValue {
            data.transactions?.isBusy = true
            run(for: .milliseconds(Int64.random(in: 200...1000, using: &data.random)))
            let (start, episode) = (cluster.now, episode ?? Episode(using: &data.random))
            play(episode)
            data.transactions?.isBusy = false
            run(for: .seconds(60) + data.nodeTimeout * 20) { $0.isWell }
            if let violation = cluster.violation { return failure(violation.description) }
            let findings =
                (data.doubleOwnership.map { [$0] } ?? []) + (isWell ? data.check(since: start) : [stagnation])
            guard findings.isEmpty else { return failure("\(episode)\n" + findings.joined(separator: "\n")) }
        }
        return nil
    }

    private mutating func form() -> Bool {
        let owners = hasEmptyShard ? [0] + shards[2] : [0, 1] + shards[2]
        for (place, number) in owners.enumerated() {
            let share = Array(slotCount * place / owners.count..<slotCount * (place + 1) / owners.count)
            data.simulation.administer(number) { state, now in try? state.addSlots(share, at: now) }
        }
        for number in 1..<cluster.nodeCount { try? data.simulation.meet(0, number) }
        _ = data.simulation.run(within: .seconds(60)) { $0.isServing && $0.allKnow($0.nodeCount) && $0.allNodesAgree }
        for shard in shards.prefix(2) {
            let primary = "\(data.simulation[shard[0]].myself.id)"
            for number in shard.dropFirst() {
                data.simulation.administer(number) { state, now in
                    try? state.replicate(primary, hasKeys: false, at: now)
                }
            }
        }
        run(for: .seconds(60)) { $0.isWell }
        return isWell
    }

    private var isWell: Bool {
        shards.prefix(2).allSatisfy { $0.count { data.simulation[$0].myself.isPrimary } == 1 }
            && data.transactions?.isQuiet(in: data) != false && migration?.hasEnded != false
            && data.simulation.running.allSatisfy(data.isSettled)
            && data.simulation.isServing
            && data.simulation.allKnow(data.simulation.nodeCount) && data.simulation.allNodesAgree
    }

    // MARK: Episodes

    private mutating func play(_ episode: Episode) {
        let key = data.keys.randomElement(using: &data.random) ?? data.keys[0]
        let cast = cast(around: key)
        var blows = episode.blows.map { (blow: $0, due: $0.stepCount ?? .random(in: 0...14, using: &data.random)) }
        var stepCount = 0
        let firstLine = data.logLineCount
        let end = cluster.now + .milliseconds(episode.operation == .none ? 1 : 300)
        begin(episode.operation, key, cast)
        // Time passes in single milliseconds, so that a fault can come between any two steps.
        while !blows.isEmpty, cluster.violation == nil {
            let isDue = { [isLate = cluster.now >= end, steps = stepCount + data.logLineCount - firstLine] (due: Int) in
                isLate || due <= steps
            }
            for (blow, due) in blows where isDue(due) { strike(cast[blow.victim] ?? 0, blow.fault) }
            blows.removeAll { isDue($0.due) }
            data.step(.milliseconds(1))
            if migration?.advance(in: data) == true { stepCount += 1 }
        }
        run(for: data.nodeTimeout * Int.random(in: 1...12, using: &data.random) / 2)
        data.endFaults(keepingAllData: keepsAllData)
        let hasRestarts = episode.blows.contains { $0.fault == .crash || $0.fault == .restart }
        if self.episode == nil, data.quorum > 0, !hasRestarts, Bool.random(using: &data.random) { crashNextWriter() }
    }

    /// The nodes in the roles of an episode, in which the shard with `key` is the source.
    private func cast(around key: ListKey) -> [Episode.Victim: Int] {
        func isPrimary(_ number: Int) -> Bool { data.simulation[number].myself.isPrimary }
        func pick(_ numbers: [Int]) -> Int { numbers.randomElement(using: &data.random) ?? 0 }
        let isFirst = shards[0].contains { data.simulation[$0].myself.slots.contains(key.slot) }
        let (source, target) = isFirst ? (shards[0], shards[1]) : (shards[1], shards[0])
        return [
            .source: pick(source.filter(isPrimary)), .sourceReplica: pick(source.filter { !isPrimary($0) }),
            .target: pick(target.filter(isPrimary)), .targetReplica: pick(target.filter { !isPrimary($0) }),
            .voter: pick(shards[2]),
        ]
    }

    private mutating func begin(_ operation: Episode.Operation, _ key: ListKey, _ cast: [Episode.Victim: Int]) {
        switch operation {
        case .none: break
        case .plannedFailover:
            data.simulation.administer(cast[.sourceReplica] ?? 0) { state, now in try? state.failover(.agreed, at: now)
            }
        case .migration:
            migration = SimulatedMigration(
                SlotSet([key.slot]),
                from: cast[.source] ?? 0,
                to: cast[.target] ?? 0,
                in: data
            )
        }
    }

    private func strike(_ number: Int, _ fault: Episode.Fault) {
        let companion = shards.prefix(2).first { $0.contains(number) }?.first { $0 != number }
        data.strike(number, with: fault, companion: companion ?? number, keepingAllData: keepsAllData)
    }

    /// Crashes the next primary that acknowledges a write. Its former primary may still have data of another history.
    private mutating func crashNextWriter() {
        data.lastWriter = nil
        run(for: data.nodeTimeout * 2) { $0.data.lastWriter != nil }
        guard let victim = data.lastWriter else { return }
        data.crash(victim)
        run(for: data.nodeTimeout * Int.random(in: 1...3, using: &data.random))
        data.endFaults(keepingAllData: keepsAllData)
    }

    private mutating func run(for limit: Duration, until isDone: (DataRun) -> Bool = { _ in false }) {
        let end = data.simulation.now + limit
        let longestStep = Int64(data.nodeTimeout / .milliseconds(25))
        var steps = 0
        while data.simulation.now < end, data.simulation.violation == nil {
            data.step(.milliseconds(Int64.random(in: 1...longestStep, using: &data.random)))
            _ = migration?.advance(in: data)
            steps += 1
            if steps % 10 == 0, isDone(self) { return }
        }
    }

    // MARK: Checks

    private var stagnation: String {
        let obstacles = cluster.running.map { "node \($0): \(cluster[$0].infoText.split(separator: "\r\n").suffix(3))" }
        return (["the cluster did not recover"] + cluster.disagreements + obstacles).joined(separator: "\n")
    }

    private func failure(_ finding: String) -> FaultRun.Failure {
        let names = cluster.running.map { "node \($0) is \(cluster[$0].myself.id)" }
        return FaultRun.Failure(finding: finding, trace: cluster.recentStory(400) + names)
    }
}
