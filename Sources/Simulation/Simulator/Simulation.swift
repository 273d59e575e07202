// A cluster of nodes in one process. Each has a real ClusterState, and they exchange real packets over a simulated
// network.
//
// Time jumps from event to event, and all random numbers come from one seed, so the seed repeats a run exactly.
// `Simulation+Network` has the network, `Simulation+Faults` the faults, and `Simulation+Invariants` the checks after
// recovery.

public import ApusCluster
internal import ApusCoordination
internal import ApusProtocol

/// Nodes 0 ..< n with the addresses 10.0.0.1 ... and the client port 7000.
public struct Simulation {
    /// A simulated machine. `state` is nil while its process is down.
    struct Node {
        var state: ClusterState?
        /// Counts the starts of the process. Events for an earlier process are ignored.
        var incarnation = 0
        var disk = Disk()
        var clock = NodeClock()
        /// Whether the process was stopped by SIGSTOP. Events that arrive meanwhile are queued in `waiting`.
        var isPaused = false
        var waiting: [Event] = []
        /// The node's side of a network partition. Only nodes on the same side reach each other.
        var side = 0
        /// When the node's network card has sent everything.
        var uplinkIsFreeAt = Moment.start
        /// The number of effects after which the power fails.
        var effectsBeforePowerLoss: Int?
        /// The effects since the process started, except for links, packets, nodes.conf and name lookups. Recorded only
        /// with `keepsHistory`.
        var effects: [ClusterEffect] = []
        var connections: [LinkID: Int] = [:]
    }

    /// The contents of nodes.conf. `written` survives a crash of the process, but only `synced` is sure to survive a
    /// power failure.
    public struct Disk {
        var written: String?
        var synced: String?
        /// The file of the shared entries, which is always synced.
        var shared: [UInt8]?

        public init() {}
    }

    enum Event {
        case tick(node: Int, incarnation: Int)
        /// The steps of a connection: requested, established for the client, accepted by the server, or refused.
        case connect(Int)
        case connected(Int)
        case accepted(Int, by: Int, incarnation: Int)
        case refused(Int)
        case bytes([UInt8], connection: Int, toServer: Bool)
        case closed(Int, toServer: Bool)
    }

    public internal(set) var now = Moment.start
    var nodes: [Node] = []
    var configurations: [ClusterConfiguration]
    /// The number of the node with each address. Do not iterate over it: its random order would make runs unrepeatable.
    var numbersByIP: [String: Int]
    var addresses: [String]
    var network = Network()
    var queue = EventQueue<Event>()
    var random: SeededGenerator
    var trace = Trace()
    var watch: SafetyWatch
    private var settled: [ClusterEffect] = []
    /// Whether nodes.conf, effects and the trace are recorded, and the safety rules are checked. Measurements of large
    /// clusters turn this off.
    public var keepsHistory = true
    /// The number of events that were carried out.
    public private(set) var eventCount: UInt64 = 0

    /// How long a packet takes, in milliseconds.
    public var delayMilliseconds: ClosedRange<Int64> = 1...20
    /// The number of bytes that a node can send per second, nil: no limit.
    public var uplinkBytesPerSecond: Int64?
    /// Whether the nodes hand slots over by the rules of Redis.
    public var usesClassicHandOvers = false

    /// - Parameter formed: how many of the first nodes start as members of one cluster, with equal shares of the slots.
    ///   The other nodes know no other node.
    /// - Parameter replicas: how many of these members are replicas instead.
    public init(
        seed: UInt64,
        nodeCount: Int,
        nodeTimeout: Duration = .seconds(2),
        keepsHistory: Bool = true,
        formed: Int = 0,
        replicas: Int = 0,
        configure: (Int, inout ClusterConfiguration) -> Void = { _, _ in }
    ) {
        self.keepsHistory = keepsHistory
        random = SeededGenerator(seed: seed)
        watch = SafetyWatch(nodeCount: nodeCount)
        configurations = (0..<nodeCount).map { number in
            var configuration = ClusterConfiguration(port: 7000)
            configuration.nodeTimeout = nodeTimeout
            configure(number, &configuration)
            return configuration
        }
        numbersByIP = Dictionary(uniqueKeysWithValues: (0..<nodeCount).map { (Simulation.ip(of: $0), $0) })
        addresses = (0..<nodeCount).map(Simulation.ip)
        nodes = Array(repeating: Node(), count: nodeCount)
        let former = FormedCluster(nodeCount: formed, replicaCount: replicas, using: &random)
        for number in 0..<formed { nodes[number].disk.written = former.nodesConfiguration(of: number) }
        for number in nodes.indices { start(number) }
    }

    public var nodeCount: Int { nodes.count }
    /// The numbers of the nodes that run, including those that are paused.
    public var running: [Int] { nodes.indices.filter { nodes[$0].state != nil } }

    func address(of number: Int) -> String { addresses[number] }
    public func number(at address: String) -> Int? { numbersByIP[address] }

    /// The address with which a node begins.
    public static func ip(of number: Int) -> String { "10.0.\(number / 250).\(number % 250 + 1)" }

    /// The state of a node, which must be running. It is read in place, because a copy is slow.
    public subscript(number: Int) -> ClusterState {
        _read { yield nodes[number].state! }
    }

    public func effects(of number: Int) -> [ClusterEffect] { nodes[number].effects }
    /// The words with which a node introduces itself to its primary.
    public func claim(of number: Int) -> ReplicaClaim {
        let run = configurations[number].usesClassicMembership ? nil : self[number].run
        return ReplicaClaim(id: self[number].myself.id, run: run, host: addresses[number], port: 7000)
    }

    public func savedConfiguration(of number: Int) -> String? { nodes[number].disk.written }
    /// The time on the node's clock.
    public func time(of number: Int) -> Instant { nodes[number].clock.time(at: now) }
    /// A hash of the run. It is the same in every run of the same seed.
    public var fingerprint: UInt64 { trace.fingerprint }
    /// The last events, oldest first.
    public func recentEvents(_ count: Int) -> [String] { trace.lines(last: count) }
    /// The last faults and log lines, oldest first.
    public func recentStory(_ count: Int) -> [String] { trace.storyLines(last: count) }
    /// The first broken safety rule. The run has stopped there.
    public var violation: SafetyWatch.Violation? { watch.violation }

    // MARK: Commands

    /// Runs an administrator's command on a node.
    public mutating func administer<Result, Failure: Error>(
        _ number: Int,
        _ command: (inout ClusterState, Instant) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        guard var state = nodes[number].state else { preconditionFailure("node \(number) does not run") }
        nodes[number].state = nil
        defer {
            nodes[number].state = state
            settle(number)
        }
        return try command(&state, time(of: number))
    }

    /// Runs CLUSTER MEET on node `number` with the address of node `other`.
    public mutating func meet(_ number: Int, _ other: Int) throws(ClusterError) {
        let ip = addresses.indices.contains(other) ? addresses[other] : Simulation.ip(of: other)
        let isForced = configurations[number].usesClassicMembership  // Valkey does not ask who has the address.
        try administer(number) { (state, now) throws(ClusterError) in
            try state.meet(ip: ip, port: "7000", busPort: nil, isForced: isForced, at: now)
        }
    }

    /// Changes settings of a node, also for its later starts.
    public mutating func configure(_ number: Int, _ change: (inout ClusterConfiguration) -> Void) {
        change(&configurations[number])
        handle(.configured(configurations[number]), on: number)
    }

    /// Gives the first `count` nodes equal shares of the slots.
    public mutating func shareSlots(amongFirst count: Int) {
        for number in 0..<count {
            let share = Array(slotCount * number / count..<slotCount * (number + 1) / count)
            administer(number) { state, now in try? state.addSlots(share, at: now) }
        }
    }

    /// Distributes replicas among the first `count` nodes.
    ///
    /// - Parameter first: the first node that becomes a replica. By default, all other nodes do.
    public mutating func addReplicas(ofFirst count: Int, from first: Int? = nil) {
        for number in (first ?? count)..<nodeCount {
            let primary = self[number % count].myself.id.description
            administer(number) { state, now in try? state.replicate(primary, hasKeys: false, at: now) }
        }
    }

    public mutating func handle(_ event: ClusterEvent, on number: Int) {
        guard nodes[number].state != nil else { return }
        let time = time(of: number)
        nodes[number].state?.handle(event, at: time)
        settle(number)
    }

    /// Starts a node from its nodes.conf, or as a new node if it has none.
    public mutating func start(_ number: Int) {
        precondition(nodes[number].state == nil, "node \(number) runs already")
        let seed = SeededGenerator(seed: random.next())
        let now = time(of: number)
        if let saved = nodes[number].disk.written {
            guard let parsed = try? NodesConfiguration(parsing: Array(saved.utf8), busUsesTLS: false) else {
                preconditionFailure("node \(number) cannot read what it wrote:\n\(saved)")
            }
            nodes[number].state = ClusterState(
                restoring: parsed,
                configuration: configurations[number],
                random: seed,
                at: now
            )
        } else {
            nodes[number].state = ClusterState(configuration: configurations[number], random: seed, at: now)
        }
        if let table = nodes[number].disk.shared.flatMap(SharedTable.init(file:)) {
            nodes[number].state?.restore(table)
        }
        if !keepsHistory { nodes[number].disk.written = nil }
        nodes[number].incarnation += 1
        nodes[number].effects = []
        settle(number)
        let firstTick = self.now + .microseconds(Int64.random(in: 1...100_000, using: &random))
        queue.insert(.tick(node: number, incarnation: nodes[number].incarnation), at: firstTick)
    }

    // MARK: Time

    /// Runs for `duration`, or until a safety rule is broken.
    public mutating func run(for duration: Duration) {
        let end = now + duration
        while watch.violation == nil, let (due, event) = queue.removeFirst(notAfter: end) {
            now = due
            eventCount += 1
            carryOut(event)
        }
        if watch.violation == nil { now = end }
    }

    /// Runs until `condition` is true, which is checked every 100 ms.
    ///
    /// - Returns: false if `limit` passes or a safety rule is broken first.
    public mutating func run(within limit: Duration, until condition: (Simulation) -> Bool) -> Bool {
        let end = now + limit
        while !condition(self) {
            guard now < end, watch.violation == nil else { return false }
            run(for: .milliseconds(100))
        }
        return true
    }

    mutating func carryOut(_ event: Event) {
        guard case .tick(let number, let incarnation) = event else { return deliver(event) }
        guard nodes[number].state != nil, nodes[number].incarnation == incarnation else { return }
        guard !nodes[number].isPaused else { return nodes[number].waiting.insert(event, at: 0) }
        if keepsHistory { trace.mix(UInt64(truncatingIfNeeded: now.microseconds) ^ UInt64(number) << 48) }
        if configurations[number].usesClassicMembership { meetAgainAsValkeyDoes(on: number) }
        handle(.tick, on: number)
        if keepsHistory { checkAtTick(of: number) }
        queue.insert(event, at: now + nodes[number].clock.trueTime(of: ClusterState.tickInterval))
    }

    private mutating func checkAtTick(of number: Int) {
        guard nodes[number].state != nil else { return }
        watch.checkFootprint(of: &nodes[number].state!, number, at: now)
        guard !watch.contests.isEmpty else { return }
        var watch = watch
        // Two nodes need time to resolve conflicting slot claims: half a node timeout can pass before the next PING,
        // and as long again before a broken link is replaced. The limit adds a margin.
        let tickLimit = Int((configurations[number].nodeTimeout * 2 + .seconds(5)) / ClusterState.tickInterval)
        watch.checkContests(of: number, tickLimit: tickLimit, at: now) { one, other in
            // Nodes of different clusters have no contest.
            canReachEachOther(one, other) && self[one].clusterID == self[other].clusterID
        }
        self.watch = watch
    }

    /// Whether both nodes run unpaused and can reach each other, and no node in the cluster has injected lag.
    public func canReachEachOther(_ one: Int, _ other: Int) -> Bool {
        guard nodes[one].state != nil, nodes[other].state != nil, !nodes[one].isPaused, !nodes[other].isPaused else {
            return false
        }
        return isOpen(Path(from: one, to: other)) && isOpen(Path(from: other, to: one)) && network.lag.isEmpty
    }

    // MARK: Effects

    /// Carries out the node's effects in their order.
    mutating func settle(_ number: Int) {
        var effects = settled
        settled = []
        let time = time(of: number)
        nodes[number].state?.settle(at: time, into: &effects)
        if keepsHistory, nodes[number].state != nil { watch.check(&nodes[number].state!, number, at: now) }
        for effect in effects {
            if nodes[number].effectsBeforePowerLoss == 0 {
                losePower(number)
                break
            }
            nodes[number].effectsBeforePowerLoss? -= 1
            carryOut(effect, of: number)
        }
        effects.removeAll(keepingCapacity: true)
        settled = effects
    }

    private mutating func carryOut(_ effect: ClusterEffect, of number: Int) {
        if keepsHistory { trace.mix(effect) }
        switch effect {
        case .saveNodesConfiguration(let durably):
            guard keepsHistory else { return }
            nodes[number].disk.written = nodes[number].state?.nodesConfiguration
            trace.mix(nodes[number].disk.written ?? "")
            if durably { nodes[number].disk.synced = nodes[number].disk.written }
        case .syncNodesConfiguration: nodes[number].disk.synced = nodes[number].disk.written
        case .openLink(let link, let ip, let port): open(link, of: number, to: ip, port: port)
        case .closeLink(let link): close(link, of: number)
        case .send(let bytes, let link):
            if keepsHistory {
                let claimsSlots = nodes[number].state?.myself.isVotingPrimary ?? false
                watch.checkDeparture(bytes, of: number, claimingSlots: claimsSlots, at: now)
            }
            send(usesClassicHandOvers ? removingHandOverFlags(from: bytes) : bytes, on: link, of: number)
        case .adoptSharedTable: adoptSharedTable(of: number)
        case .record: return
        case .resolve: return  // Seeds have literal addresses here.
        default:
            guard keepsHistory else { return }
            nodes[number].effects.append(effect)
            if case .log(let level, let text) = effect { trace.note(.log(level, text, of: number), at: now) }
        }
    }
}
