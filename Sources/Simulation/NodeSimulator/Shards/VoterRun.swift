// A seeded simulation of `cluster-voters all` in one or two shards. The voters change while faults strike.

internal import ApusCluster
internal import ApusProtocol
public import ApusSimulator

/// No key ever has two nodes that accept writes, and no acknowledged write is lost. After each episode, the nodes that
/// want to vote are the voters. At the end, a primary dies, and a replica replaces it.
public struct VoterRun {
    private let data: DataCluster
    private let shardCount: Int
    private let episodeCount: Int
    private let overrulesMajority: Bool
    /// The nodes that have `cluster-voters all`.
    private var willing: Set<Int>

    /// - Parameter overrulesMajority: whether an administrator bumps the epoch of a primary that is cut off. This
    ///   mistake shows that the checks can fail.
    public init(seed: UInt64, size: DataRun.Size = .full, overrulesMajority: Bool = false) {
        var random = SeededGenerator(seed: seed)
        shardCount = .random(in: 1...2, using: &random)
        let nodeCount = 2 + shardCount + .random(in: 0...3, using: &random)
        let quorum = Int.random(in: 0..<4, using: &random) == 0 ? 0 : 1
        let nodeTimeout = Duration.seconds(Int.random(in: 1...3, using: &random))
        let simulation = Simulation(seed: seed, nodeCount: nodeCount, nodeTimeout: nodeTimeout) { _, configuration in
            (configuration.replicaWriteQuorum, configuration.manualFailoverTimeout) = (quorum, .seconds(2))
            (configuration.isBusAuthenticated, configuration.allNodesVote) = (true, true)
            configuration.allowsReplicaMigration = false
        }
        let keys = (0..<4).map { ListKey("key:\($0)") }
        data = DataCluster(simulation, keys: keys, quorum: quorum, nodeTimeout: nodeTimeout, random: random)
        (episodeCount, self.overrulesMajority, willing) = (size.rawValue, overrulesMajority, Set(0..<nodeCount))
    }

    public var cluster: Simulation { data.simulation }

    /// Returns the first failure; nil if there was none.
    public mutating func run() -> FaultRun.Failure? {
        data.simulation.shareSlots(amongFirst: shardCount)
        for number in 1..<cluster.nodeCount { try? data.simulation.meet(0, number) }
        _ = data.simulation.run(within: .seconds(60)) { $0.allKnow($0.nodeCount) && $0.allNodesAgree }
        data.simulation.addReplicas(ofFirst: shardCount)
        if let finding = recover(since: cluster.now) { return failure("at the start: \(finding)") }
        for _ in 0..<episodeCount {
            let start = cluster.now
            play()
            data.endFaults(keepingAllData: true)
            if let finding = recover(since: start) { return failure(finding) }
        }
        for number in cluster.running { setWish(true, of: number) }
        return (recover(since: cluster.now) ?? killPrimary()).map(failure)
    }

    private func pick(_ numbers: [Int]) -> Int { numbers.randomElement(using: &data.random) ?? 0 }

    private var primaries: [Int] { data.awake.filter { cluster[$0].myself.isVotingPrimary } }

    private mutating func setWish(_ wantsToVote: Bool, of number: Int) {
        if wantsToVote { willing.insert(number) } else { willing.remove(number) }
        data.simulation.configure(number) { $0.allNodesVote = wantsToVote }
    }

    /// Mixes changes of the voters, planned failovers and faults, so that each can come between the steps of another.
    private mutating func play() {
        guard !overrulesMajority else { return overrule() }
        for _ in 0..<Int.random(in: 2...6, using: &data.random) where !data.awake.isEmpty {
            switch Int.random(in: 0..<7, using: &data.random) {
            case 0, 1:
                let wantsToVote = Bool.random(using: &data.random)
                for number in data.awake where Bool.random(using: &data.random) { setWish(wantsToVote, of: number) }
            case 2: for number in data.awake { setWish(true, of: number) }
            case 3: data.simulation.administer(pick(data.awake)) { state, now in try? state.failover(.agreed, at: now) }
            default:
                let victim = pick(Bool.random(using: &data.random) ? data.awake : primaries + [pick(data.awake)])
                let fault = Episode.Fault.allCases.randomElement(using: &data.random) ?? .crash
                data.strike(victim, with: fault, companion: pick(data.awake), keepingAllData: true)
            }
            let longest = Int.random(in: 0..<4, using: &data.random) == 0 ? data.nodeTimeout * 3 : .milliseconds(400)
            run(for: longest * Double.random(in: 0...1, using: &data.random))
        }
        run(for: data.nodeTimeout * Int.random(in: 1...12, using: &data.random) / 2)
    }

    private func overrule() {
        let primary = pick(primaries)
        data.isolate([primary], includingData: true)
        run(for: data.nodeTimeout * 3)
        data.simulation.administer(primary) { state, now in _ = state.bumpEpoch(at: now) }
        run(for: data.nodeTimeout * 3)
    }

    private func killPrimary() -> String? {
        let (victim, start) = (pick(primaries), cluster.now)
        run(for: data.nodeTimeout)
        data.crash(victim)
        run(for: data.nodeTimeout * 3 + .seconds(3)) { primaries.count == shardCount && cluster.isServing }
        guard primaries.count == shardCount, cluster.isServing else { return "no replica has replaced node \(victim)" }
        data.endFaults(keepingAllData: true)
        return recover(since: start)
    }

    private func run(for limit: Duration, until isDone: () -> Bool = { false }) {
        let end = cluster.now + limit
        var stepCount = 0
        while cluster.now < end, cluster.violation == nil {
            data.step(.milliseconds(Int64.random(in: 1...50, using: &data.random)))
            stepCount += 1
            if stepCount % 10 == 0, isDone() { return }
        }
    }

    // MARK: Checks

    private var isWell: Bool {
        let voters = primaries.allSatisfy(willing.contains) ? willing : Set(primaries)
        return primaries.count == shardCount && cluster.isServing && cluster.allKnow(cluster.nodeCount)
            && cluster.allNodesAgree && cluster.running.allSatisfy(data.isSettled)
            && cluster.running.allSatisfy {
                cluster[$0].isVoter == voters.contains($0) && cluster[$0].voterCount == voters.count
            }
    }

    private func recover(since start: Moment) -> String? {
        run(for: .seconds(60) + data.nodeTimeout * 20) { isWell }
        if let finding = cluster.violation?.description ?? data.doubleOwnership { return finding }
        guard isWell else {
            let states = cluster.running.map {
                "node \($0): \(cluster[$0].infoText.split(separator: "\r\n").suffix(7))"
            }
            return (["the cluster did not recover"] + cluster.disagreements + states).joined(separator: "\n")
        }
        return data.check(since: start).first
    }

    private func failure(_ finding: String) -> FaultRun.Failure {
        let names = cluster.running.map { "node \($0) is \(cluster[$0].myself.id)" }
        return FaultRun.Failure(
            finding: "\(finding)\nquorum \(data.quorum), timeout \(data.nodeTimeout), willing \(willing.sorted())",
            trace: cluster.recentStory(400) + names
        )
    }
}
