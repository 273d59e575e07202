// A seeded simulation in which primaries with data die or are cut off. It checks for lost acknowledged writes.

internal import Cluster
internal import Protocol
public import Simulator

/// Three shards, whose nodes have the real state machine of the cluster and a real engine. Replication is simulated:
/// each replica gets random parts of the changes that it lacks.
///
/// A replica needs some time to connect, and a second failure may come meanwhile.
///
/// Clients append numbers to lists. With `replica-write-quorum 1`, a write is acknowledged when one replica has it, and
/// no acknowledged write may be lost. Without a quorum, only writes around a failure may be lost. After each failure,
/// all nodes of a shard must converge to the same data.
public struct DataRun {
    public struct Size: Sendable {
        /// The number of shards that have keys and two replicas. The other primaries only vote.
        let dataShardCount: Int
        let failureCount: Int

        public static let full = Size(dataShardCount: 3, failureCount: 5)
        /// For very many seeds.
        public static let small = Size(dataShardCount: 1, failureCount: 1)
    }

    private struct Write {
        let key: String
        let number: Int
        /// The length of the primary's log with this write.
        let position: Int
        let time: Moment
    }

    public private(set) var cluster: Simulation
    private let size: Size
    private let keys: [String]
    private let quorum: Int
    private let nodeTimeout: Duration
    private var random: SeededGenerator
    private var data: [DataNode]
    /// The number of each node's effects that its `DataNode` has carried out.
    private var effectCounts: [Int]
    /// The primary from which each replica copies.
    private var sources: [Int?]
    /// When each replica that has lost its source gets the data of its primary.
    private var connectionTimes: [Moment?]
    /// The primaries to which a replica has connected. They do not notice at once when it is cut off.
    private var connectedPrimaries: Set<Int> = []
    /// The node that has last acknowledged a write.
    private var lastWriter: Int?
    /// The number of changes that each replica has confirmed to its source.
    private var confirmed: [Int]
    /// The writes of each node whose clients wait for replicas.
    private var pending: [[Write]]
    /// The writes that were acknowledged to clients, except those whose loss `checkData` has tolerated.
    private var known: [Write] = []
    private var writeCount = 0

    private static let shardCount = 3
    /// Without a quorum, a write may be lost if it came at most this long before a failure began, or later.
    private static let longestLag = Duration.seconds(1)

    public init(seed: UInt64, size: Size = .full) {
        self.size = size
        keys = (0..<12).map { "key:\($0)" }.filter { key in
            Array(key.utf8).withBytes { hashSlot(of: $0) } < slotCount * size.dataShardCount / Self.shardCount
        }
        let nodeCount = Self.shardCount + 2 * size.dataShardCount
        random = SeededGenerator(seed: seed)
        let quorum = seed % 4 == 0 ? 0 : 1
        let nodeTimeout = Duration.seconds(Int.random(in: 1...3, using: &random))
        (self.quorum, self.nodeTimeout) = (quorum, nodeTimeout)
        cluster = Simulation(seed: seed, nodeCount: nodeCount, nodeTimeout: nodeTimeout) { _, configuration in
            configuration.replicaWriteQuorum = quorum
        }
        data = (0..<nodeCount).map { _ in DataNode() }
        effectCounts = Array(repeating: 0, count: nodeCount)
        sources = Array(repeating: nil, count: nodeCount)
        connectionTimes = Array(repeating: nil, count: nodeCount)
        confirmed = effectCounts
        pending = Array(repeating: [], count: nodeCount)
    }

    /// Returns the first failure; nil if there was none.
    public mutating func run() -> FaultRun.Failure? {
        guard form() else { return failure("the cluster did not form") }
        catchUpReplicas()  // Replicas get no changes in the next pause, so they would seem to lag for that long.
        for _ in 0..<size.failureCount {
            cluster.run(for: nodeTimeout * 2)  // The lease needs this time between two failures.
            run(for: .milliseconds(Int64.random(in: 200...1000, using: &random)))
            let start = cluster.now
            let victim = fail()
            run(for: nodeTimeout * Int.random(in: 1...5, using: &random))
            recover(victim)
            if quorum > 0, victim == nil, Bool.random(using: &random) { crashNextWriter() }
            run(for: .seconds(60) + nodeTimeout * 20) { $0.isWell }
            if let violation = cluster.violation { return failure(violation.description) }
            guard isWell else {
                return failure("the cluster did not recover\n" + cluster.disagreements.joined(separator: "\n"))
            }
            if let finding = checkData(since: start) { return failure(finding) }
        }
        return nil
    }

    private mutating func form() -> Bool {
        cluster.shareSlots(amongFirst: Self.shardCount)
        for number in 1..<cluster.nodeCount { try? cluster.meet(0, number) }
        _ = cluster.run(within: .seconds(60)) { $0.isServing && $0.allKnow($0.nodeCount) && $0.allNodesAgree }
        cluster.addReplicas(ofFirst: size.dataShardCount, from: Self.shardCount)
        run(for: .seconds(60)) { $0.isWell }
        return isWell
    }

    private var isWell: Bool {
        cluster.isServing && cluster.allKnow(cluster.nodeCount) && cluster.allNodesAgree
            && cluster.running.allSatisfy { number in
                guard cluster[number].myself.isReplica else { return true }
                return sources[number].map { data[$0].continues(data[number].log) } ?? false
            }
    }

    // MARK: Failures

    /// Pauses, isolates, fails over or crashes one node, usually a primary with replicas. Returns the node if it has crashed.
    private mutating func fail() -> Int? {
        let primaries = cluster.running.filter { sources.contains($0) }
        let candidates = Int.random(in: 0..<4, using: &random) == 0 ? cluster.running : primaries
        guard let number = candidates.randomElement(using: &random) else { return nil }
        switch Int.random(in: 0..<5, using: &random) {
        case 0: cluster.pause(number)
        case 1: cluster.partition([number])
        case 2:
            // Isolate the node with one of its replicas. The two satisfy the write quorum, but cannot reach the
            // majority.
            let companion = cluster.running.first { sources[$0] == number } ?? number
            cluster.partition([number, companion])
        case 3:
            let replica = cluster.running.first { sources[$0] == number } ?? number
            cluster.administer(replica) { state, now in try? state.failover(.agreed, at: now) }
        default:
            crash(number)
            return number
        }
        return nil
    }

    private mutating func crash(_ number: Int) {
        cluster.crash(number, silently: Bool.random(using: &random))
        (pending[number], sources[number], confirmed[number]) = ([], nil, 0)
        connectedPrimaries.remove(number)
    }

    /// Crashes the next primary that acknowledges a write. Its former primary may still have data of another history.
    private mutating func crashNextWriter() {
        lastWriter = nil
        run(for: nodeTimeout * 2) { $0.lastWriter != nil }
        guard let victim = lastWriter else { return }
        crash(victim)
        run(for: nodeTimeout * Int.random(in: 1...3, using: &random))
        recover(victim)
    }

    private mutating func recover(_ victim: Int?) {
        cluster.heal()
        for number in cluster.running { cluster.resume(number) }
        guard let victim else { return }
        // The process restarts with a random prefix of its log. Without a quorum it keeps the whole log, because
        // nothing else would prevent the loss of old writes.
        let savedCount = quorum == 0 ? data[victim].log.count : .random(in: 0...data[victim].log.count, using: &random)
        data[victim] = DataNode(log: Array(data[victim].log[..<savedCount]))
        cluster.start(victim)
        effectCounts[victim] = 0
        cluster.administer(victim) { state, _ in state.yieldAfterRestart() }
    }

    // MARK: Time

    private mutating func run(for limit: Duration, until isDone: (DataRun) -> Bool = { _ in false }) {
        let end = cluster.now + limit
        let longestStep = Int64(nodeTimeout / .milliseconds(50))
        let awake = cluster.running.filter { !cluster.isPaused($0) }
        var steps = 0
        while cluster.now < end, cluster.violation == nil {
            cluster.run(for: .milliseconds(Int64.random(in: 1...longestStep, using: &random)))
            for number in awake {
                data[number].advance(to: cluster.time(of: number))
                carryOutEffects(of: number)
            }
            for number in awake { replicate(number, among: awake) }
            for number in awake { release(number) }
            write(to: awake)
            steps += 1
            if steps % 10 == 0, isDone(self) { return }
        }
    }

    private mutating func carryOutEffects(of number: Int) {
        while effectCounts[number] < cluster.effects(of: number).count {
            let effect = cluster.effects(of: number)[effectCounts[number]]
            effectCounts[number] += 1
            data[number].carryOut(effect, of: cluster[number])
            if case .pauseWrites = effect {
                cluster.handle(.writesPaused(at: UInt64(data[number].log.count)), on: number)
            }
        }
        cluster.handle(.replicationOffset(UInt64(data[number].log.count)), on: number)
    }

    // MARK: Replication

    /// Gives a replica a part of the changes that it lacks, and its primary a confirmation.
    private mutating func replicate(_ number: Int, among awake: [Int]) {
        guard let source = source(of: number, among: awake) else {
            return (sources[number], connectionTimes[number]) = (nil, nil)
        }
        if sources[number] != source {
            guard hasConnected(number, needsSnapshot: !data[source].continues(data[number].log)) else {
                return sources[number] = nil
            }
            (sources[number], confirmed[number]) = (source, 0)
            connectedPrimaries.insert(source)
            connectedPrimaries.remove(number)
        }
        if !data[source].continues(data[number].log) {
            confirmed[number] = 0
            data[number] = DataNode(log: data[source].log)
            data[number].advance(to: cluster.time(of: number))
            // Replay the cluster's effects, so that the new engine gets the current slot map, role and lease.
            for effect in cluster.effects(of: number) { data[number].carryOut(effect, of: cluster[number]) }
        }
        if Bool.random(using: &random) { confirmed[number] = data[number].log.count }
        let missing = data[source].log[data[number].log.count...]
        for change in missing.prefix(.random(in: 0...missing.count, using: &random)) {
            guard data[number].apply(change) else { break }
        }
        cluster.handle(.upToDate(cluster.time(of: number)), on: number)
    }

    /// Gives each replica all changes that it lacks.
    private mutating func catchUpReplicas() {
        for (replica, source) in sources.enumerated() {
            guard let source else { continue }
            for change in data[source].log[data[replica].log.count...] { data[replica].apply(change) }
        }
    }

    /// Whether the time has passed that a replica needs to connect. It keeps its old data until then.
    private mutating func hasConnected(_ number: Int, needsSnapshot: Bool) -> Bool {
        let longest = needsSnapshot ? Int64(nodeTimeout / .milliseconds(1)) * 2 : 50
        let time = connectionTimes[number] ?? cluster.now + .milliseconds(Int64.random(in: 0...longest, using: &random))
        connectionTimes[number] = time > cluster.now ? time : nil
        return connectionTimes[number] == nil
    }

    /// Returns the primary that a replica can copy from.
    private func source(of number: Int, among awake: [Int]) -> Int? {
        guard let index = cluster[number].myself.replicaOf else { return nil }
        let id = cluster[number].nodes[index].id
        let source = awake.first { cluster[$0].myself.id == id }
        return source.flatMap { cluster.canReachEachOther($0, number) && !cluster[$0].isYielding ? $0 : nil }
    }

    // MARK: Clients

    /// Appends the next number to a list, on the first node that accepts it.
    private mutating func write(to awake: [Int]) {
        guard let key = keys.randomElement(using: &random) else { return }
        writeCount += 1
        let command = "RPUSH \(key) \(writeCount)"
        for number in awake.shuffled(using: &random) {
            // A real primary replies NOREPLICAS until its replicas have connected.
            guard quorum == 0 || connectedPrimaries.contains(number), data[number].accepts(command) else { continue }
            let position = data[number].log.count
            pending[number].append(Write(key: key, number: writeCount, position: position, time: cluster.now))
            return release(number)
        }
    }

    /// Acknowledges the writes that enough replicas have confirmed. A node drops its pending writes without
    /// acknowledging them if it has lost its slots or, with a quorum, its lease.
    private mutating func release(_ number: Int) {
        guard !pending[number].isEmpty else { return }
        guard cluster[number].myself.isVotingPrimary, quorum == 0 || !data[number].hasLeaseEnded else {
            return pending[number] = []
        }
        let offsets = cluster.running.filter { sources[$0] == number }.map { confirmed[$0] }.sorted(by: >)
        let limit = quorum == 0 ? Int.max : offsets.count < quorum ? 0 : offsets[quorum - 1]
        if pending[number][0].position <= limit { lastWriter = number }
        known += pending[number].prefix { $0.position <= limit }
        pending[number].removeAll { $0.position <= limit }
    }

    // MARK: Checks

    /// Returns a finding if a key is not served, a write is lost, or a replica differs from its primary. `start` is the
    /// time when the last failure began.
    private mutating func checkData(since start: Moment) -> String? {
        catchUpReplicas()
        for key in keys {
            guard let owner = cluster.running.first(where: { data[$0].accepts("EXISTS \(key)") }) else {
                return "no node serves \(key)"
            }
            let list = data[owner].list(key)
            let numbers = Set(list.split(separator: " ").dropFirst().map(String.init))
            let lost = known.filter { $0.key == key && !numbers.contains(String($0.number)) }
            if let write = lost.first(where: { quorum > 0 || $0.time + Self.longestLag < start }) {
                return "\(write.time): the write \(write.number) to \(key) is lost on node \(owner)"
            }
            known.removeAll { write in lost.contains { $0.number == write.number } }
            for replica in cluster.running where sources[replica] == owner && data[replica].list(key) != list {
                return "node \(replica) has other data than its primary \(owner): \(data[replica].list(key)), \(list)"
            }
        }
        return nil
    }

    private func failure(_ finding: String) -> FaultRun.Failure {
        FaultRun.Failure(finding: finding, trace: cluster.recentEvents(400))
    }
}
