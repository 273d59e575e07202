// A seeded simulation of what happens to the copies of a shard: machines are replaced, restored and cloned.

internal import ApusCluster
internal import ApusCoordination
public import ApusSimulator

/// Each episode has one or two faults, and may strike while the autopilot adds a shard. No acknowledged write is lost,
/// because each fault leaves a true copy. The cluster reaches its goal again without an administrator.
///
/// Like a rolling update, the run waits only until the node that it has last replaced says that it is ready.
public struct CopyRun {
    public enum Fault: String, CaseIterable, Sendable {
        /// A node returns at its address with an empty folder.
        case empty
        /// Each node of a shard returns with an empty folder, one after the other.
        case rollingUpdate
        /// A node returns with a copy of its folder from an earlier time.
        case olderFolder
        /// A primary returns with an older folder, while its replicas stand still.
        case olderFolderAlone
        /// A replica returns after it was replaced and forgotten. Its successor lags, and the primary dies.
        case forgotten
        /// A copy of a primary's folder starts at another address, while the primary runs.
        case clone
        /// A primary dies, and another one stands still for a long time.
        case lostMajority
        /// The replicas of a shard stand still for a long time, and its primary restarts without data.
        case silentCopy
        /// A shard is drained, and another one has no room for its slots.
        case fullTarget
    }

    private let piloted: PilotedCluster
    private let replicaCount: Int
    private let faults: [Fault]
    private let episodeCount: Int
    /// The copies of each node's folder.
    private var backups: [[DataCluster.Folder]]
    private var unborn: [Int]
    private var draining: [Int] = []
    private var finding: String?

    private var data: DataCluster { piloted.data }
    private var shardSize: Int { replicaCount + 1 }
    private var replacementDelay: Duration { data.nodeTimeout * 60 }
    /// The machine on which clones run.
    private var spareMachine: Int { cluster.nodeCount - 1 }
    public var cluster: Simulation { data.simulation }

    /// - Parameter fault: the only kind of fault; nil for all.
    public init(seed: UInt64, size: DataRun.Size = .full, fault: Fault? = nil) {
        var random = SeededGenerator(seed: seed)
        let replicaCount = Int.random(in: 0..<4, using: &random) == 0 ? 2 : 1
        let quorum = Int.random(in: 0..<3, using: &random) == 0 ? 0 : 1
        let (founderCount, nodeTimeout) = (3 * (replicaCount + 1), Duration.seconds(1))
        let nodeCount = founderCount + 2 * (replicaCount + 1) + 1
        let simulation = Simulation(seed: seed, nodeCount: nodeCount, nodeTimeout: nodeTimeout) { _, configuration in
            configuration.seeds = (0..<founderCount).compactMap { SeedNode("\(Simulation.ip(of: $0)):7000") }
            (configuration.replicaWriteQuorum, configuration.manualFailoverTimeout) = (quorum, .seconds(2))
            configuration.isBusAuthenticated = true
            configuration.allNodesVote = seed % 4 == 1
            (configuration.autopilot.isOn, configuration.autopilot.replicaCount) = (true, replicaCount)
            configuration.autopilot.nodeCount = founderCount
            configuration.autopilot.balancingDelay = .seconds(3)
            configuration.autopilot.replacementDelay = nodeTimeout * 60
        }
        let keys = (0..<8).map { ListKey("key:\($0)") }
        piloted = PilotedCluster(
            DataCluster(simulation, keys: keys, quorum: quorum, nodeTimeout: nodeTimeout, random: random)
        )
        self.replicaCount = replicaCount
        episodeCount = size == .small ? 1 : 2
        faults = fault.map { [$0] } ?? Fault.allCases
        backups = Array(repeating: [], count: nodeCount)
        unborn = Array(founderCount..<nodeCount - 1)
    }

    /// Returns the first failure; nil if there was none.
    public mutating func run() -> FaultRun.Failure? {
        for number in 0..<3 * shardSize { piloted.start(number) }
        pass(upTo: .seconds(2))
        backUp()
        recover(faultsSince: cluster.now)
        for _ in 0..<episodeCount where finding == nil {
            backUp()
            let start = cluster.now
            // Some nodes get other roles than their copies have.
            if chance(oneIn: 2) { failOver() }
            if chance(oneIn: 2) { grow() }
            for _ in 0..<Int.random(in: 1...2, using: &data.random) where finding == nil {
                pass(upTo: .seconds(3))
                if let fault = faults.randomElement(using: &data.random) { strike(with: fault) }
            }
            recover(faultsSince: start)
        }
        return finding.map { finding in
            let names = cluster.running.map { "node \($0) is \(cluster[$0].myself.id)" }
            let setting = "replicas \(replicaCount), quorum \(data.quorum), absent \(piloted.absent.sorted())"
            return FaultRun.Failure(finding: "\(finding)\n\(setting)", trace: cluster.recentStory(400) + names)
        }
    }

    // MARK: Ordinary life

    private func chance(oneIn count: Int) -> Bool { Int.random(in: 0..<count, using: &data.random) == 0 }

    private func pass(upTo longest: Duration) {
        piloted.run(for: .milliseconds(Int64.random(in: 0...Int64(longest / .milliseconds(1)), using: &data.random)))
    }

    private mutating func backUp() { for number in data.awake { backups[number].append(data.folder(of: number)) } }

    private func failOver() {
        guard let replica = data.awake.filter({ cluster[$0].myself.isReplica }).randomElement(using: &data.random)
        else { return }
        data.simulation.administer(replica) { state, now in try? state.failover(.agreed, at: now) }
        piloted.run(for: .seconds(1))
    }

    /// Starts the nodes for one more shard, and copies the folders while the autopilot is at work.
    private mutating func grow() {
        for _ in 0..<shardSize { addNode() }
        pass(upTo: .seconds(3))
        backUp()
    }

    private mutating func addNode() { if let number = unborn.popLast() { piloted.start(number) } }

    // MARK: Faults

    private mutating func strike(with fault: Fault) {
        let shards = completeShards()
        guard let shard = shards.randomElement(using: &data.random),
            let victim = shard.randomElement(using: &data.random)
        else { return }
        switch fault {
        case .empty: replace(victim, with: DataCluster.Folder())
        case .rollingUpdate: for number in shard.reversed() { replace(number, with: DataCluster.Folder()) }
        case .olderFolder:
            if let folder = backups[victim].randomElement(using: &data.random) { replace(victim, with: folder) }
        case .olderFolderAlone:
            // The members must have heard of a change that the copy lacks.
            piloted.run(for: .seconds(3))
            guard let folder = backups[shard[0]].last, !folder.log.isEmpty else { return }
            silenceCopies(shard, while: folder)
        case .forgotten: returnForgotten(shard)
        case .clone: clone(shard[0])
        case .lostMajority: loseMajority(shard[0], while: shards.map { $0[0] }.filter { $0 != shard[0] })
        case .silentCopy: silenceCopies(shard, while: nil)
        case .fullTarget: drain(shard, whileFull: shards.map { $0[0] }.filter { $0 != shard[0] })
        }
    }

    /// The shards whose replicas have all caught up, each with its primary first.
    private func completeShards() -> [[Int]] {
        data.awake.filter { cluster[$0].myself.isVotingPrimary }.map { [$0] + data.replicas(of: $0) }
            .filter { $0.count >= shardSize && $0.allSatisfy(data.isSettled) }
    }

    private mutating func replace(_ number: Int, with folder: DataCluster.Folder) {
        guard finding == nil else { return }
        data.crash(number)
        data.replaceFolder(of: number, with: folder)
        // An older copy would bring back an id that the cluster has replaced.
        if folder.log.isEmpty { backups[number] = [] }
        if chance(oneIn: 2) { pass(upTo: data.nodeTimeout * 4) }
        data.restart(number, keepingAllData: true)
        wait(for: replacementDelay * 2 / 3, until: "node \(number) is ready") { [data] in data.isReady(number) }
    }

    private mutating func returnForgotten(_ shard: [Int]) {
        guard shard.count == 2, !unborn.isEmpty else { return }
        let (old, id) = (shard[1], cluster[shard[1]].myself.id)
        piloted.end(old)
        addNode()
        wait(for: replacementDelay * 2, until: "node \(old) is forgotten") { [data] in
            data.awake.allSatisfy { data.simulation[$0].nodes.index(of: id) == nil }
        }
        piloted.start(old)
        piloted.run(for: .seconds(3))
        guard let members = completeShards().first(where: { $0[0] == shard[0] }) else { return }
        for replica in members.dropFirst() where replica != old { data.dataCuts.append([replica, shard[0]].sorted()) }
        piloted.run(for: .milliseconds(700))
        data.crash(shard[0])
        data.dataCuts = []
        piloted.run(for: data.nodeTimeout * 6)
        data.restart(shard[0], keepingAllData: true)
        waitUntilAllAreReady()
    }

    private mutating func clone(_ number: Int) {
        data.replaceFolder(of: spareMachine, with: data.folder(of: number), isClone: true)
        pass(upTo: .seconds(2))
        data.restart(spareMachine, keepingAllData: true)
        piloted.run(for: .seconds(8))
        let (id, address) = (cluster[number].myself.id, Simulation.ip(of: spareMachine))
        let misled = piloted.present.first { other in
            cluster[other].nodes.index(of: id).map { cluster[other].nodes[$0].ip } == address
        }
        if let misled { finding = "node \(misled) takes the clone for node \(number)" }
        data.crash(spareMachine)
    }

    private mutating func loseMajority(_ primary: Int, while others: [Int]) {
        guard data.quorum > 0, !others.isEmpty else { return }
        let id = cluster[primary].myself.id
        data.crash(primary)
        let stopped = cluster[data.awake[0]].voterCount > others.count + 1 ? data.awake : others
        for number in stopped.prefix((stopped.count + 1) / 2) { data.simulation.pause(number) }
        piloted.run(for: data.nodeTimeout * 30)
        data.endFaults(keepingAllData: true, except: piloted.absent.union([primary]))
        wait(for: data.nodeTimeout * 25, until: "node \(primary) is replaced") { [data] in
            let (nodes, health) = (data.simulation[others[0]].nodes, data.simulation[others[0]].health)
            return nodes.index(of: id).map { nodes[$0].slots.isEmpty } ?? true && health == .ok
        }
        data.restart(primary, keepingAllData: true)
        waitUntilAllAreReady()
    }

    /// - Parameter folder: the files with which the primary restarts; nil for its nodes.conf alone.
    private mutating func silenceCopies(_ shard: [Int], while folder: DataCluster.Folder?) {
        guard completeShards().contains(shard) else { return }
        for replica in shard.dropFirst() { data.simulation.pause(replica) }
        data.crash(shard[0])
        data.replaceFolder(of: shard[0], with: folder ?? DataCluster.Folder(disk: cluster.disk(of: shard[0])))
        data.restart(shard[0], keepingAllData: folder != nil)
        addNode()
        piloted.run(for: replacementDelay + .seconds(15))
        data.endFaults(keepingAllData: true, except: piloted.absent)
        waitUntilAllAreReady()
    }

    private mutating func drain(_ shard: [Int], whileFull others: [Int]) {
        // A node that joins later needs a seed.
        guard others.count >= 3, draining.isEmpty, piloted.present.count >= 3 * shardSize + shard.count else { return }
        piloted.heavySlotCount = .random(in: 1...16000, using: &data.random)
        let room = Int.random(in: 0...(40 << 20), using: &data.random)
        piloted.limitMemory(of: others[0], to: piloted.byteCount(on: others[0]) + room)
        for number in shard {
            data.simulation.administer(number) { state, now in try? state.drain(nil, isOn: true, at: now) }
        }
        draining = shard
        wait(for: .seconds(90), until: "the nodes \(shard) have left") { [data] in
            shard.allSatisfy { data.simulation[$0].nodes.count == 1 }
        }
        piloted.memoryLimits = [:]
    }

    // MARK: Checks

    private mutating func wait(for limit: Duration, until event: String, _ condition: () -> Bool) {
        piloted.run(for: limit, until: condition)
        if !condition() { finding = finding ?? cluster.violation?.description ?? "it takes too long until \(event)" }
    }

    private mutating func waitUntilAllAreReady() {
        let members = piloted.present.filter { !draining.contains($0) }
        wait(for: replacementDelay * 2, until: "all are ready") { [data] in members.allSatisfy(data.isReady) }
    }

    private mutating func recover(faultsSince start: Moment) {
        guard finding == nil else { return }
        var distance: String? { piloted.distanceToGoal(replicaCount: replicaCount, draining: draining) }
        piloted.run(for: .seconds(3))
        piloted.run(for: .seconds(120) + replacementDelay) { distance == nil }
        finding =
            cluster.violation?.description ?? data.doubleOwnership ?? piloted.overflow
            ?? distance.map { "the goal was not reached: \($0)" } ?? data.check(since: start).first
        for number in exchange(&draining, with: []) { piloted.end(number) }
    }
}
