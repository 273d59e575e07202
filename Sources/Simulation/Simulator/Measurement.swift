// Measures the traffic of a large cluster, and how fast its nodes learn of new and dead nodes.

public import ApusCluster
public import ApusCoordination

/// A simulated cluster whose nodes already know each other, and what can be measured in it.
public struct Measurement {
    /// The average traffic that a node sends per second.
    public struct Traffic: Sendable {
        public var packets = 0.0
        public var bytes = 0.0
        /// The bytes per second of the node that sent the most.
        public var greatestBytes = 0.0
        public var heartbeatBytes = 0.0
        public var greatestHeartbeatBytes = 0.0
    }

    public private(set) var cluster: Simulation
    private let nodeCount: Int

    /// Creates a cluster of `nodeCount` primaries with equal shares of the slots, and one more node that has not
    /// joined.
    public init(
        nodeCount: Int,
        seed: UInt64,
        nodeTimeout: Duration = .seconds(15),
        configure: (Int, inout ClusterConfiguration) -> Void
    ) {
        self.nodeCount = nodeCount
        cluster = Simulation(
            seed: seed,
            nodeCount: nodeCount + 1,
            nodeTimeout: nodeTimeout,
            keepsHistory: false,
            formed: nodeCount,
            configure: configure
        )
        cluster.delayMilliseconds = 1...3
    }

    /// Crashes the machine of a node, so that its connections stay open.
    public mutating func kill(_ number: Int) { cluster.crash(number, silently: true) }

    /// Tells the nodes that they have loaded their files, which the autopilot waits for.
    public mutating func finishLoading() {
        for number in cluster.running { cluster.handle(.loaded(history: 0, offset: 0), on: number) }
    }

    public mutating func run(for duration: Duration) { cluster.run(for: duration) }

    /// Runs the simulation for `seconds`, and returns the traffic of the running primaries.
    public mutating func traffic(over seconds: Int64) -> Traffic {
        let living = cluster.running.filter { $0 < nodeCount }
        let before = living.map { cluster[$0].statistics }
        cluster.run(for: .seconds(seconds))
        var traffic = Traffic()
        for (number, former) in zip(living, before) {
            let statistics = cluster[number].statistics
            let bytes = Double(statistics.bytesSent - former.bytesSent) / Double(seconds)
            let heartbeats = Double(statistics.heartbeatBytesSent - former.heartbeatBytesSent) / Double(seconds)
            let packets = zip(statistics.sent, former.sent).reduce(0) { $0 + $1.0 - $1.1 }
            traffic.bytes += bytes / Double(living.count)
            traffic.heartbeatBytes += heartbeats / Double(living.count)
            traffic.packets += Double(packets) / Double(seconds) / Double(living.count)
            traffic.greatestBytes = max(traffic.greatestBytes, bytes)
            traffic.greatestHeartbeatBytes = max(traffic.greatestHeartbeatBytes, heartbeats)
        }
        return traffic
    }

    /// Runs the simulation with only the links of one node, which is far quicker than with all. The run must end
    /// before the node timeout, after which the other nodes would suspect each other.
    ///
    /// - Parameter observe: gets the work of each event of that node, and must call it.
    public mutating func run(around hub: Int, for duration: Duration, observe: (() -> Void) -> Void) {
        let end = cluster.now + duration
        while let (due, event) = cluster.queue.removeFirst(notAfter: end) {
            cluster.now = due
            let path = cluster.path(of: event)
            if let path, path.from != hub, path.to != hub { continue }
            let receiver = if case .tick(let number, _) = event { number } else { path?.to }
            if receiver == hub { observe { cluster.carryOut(event) } } else { cluster.carryOut(event) }
        }
        cluster.now = end
    }

    /// Adds the extra node with MEET. Returns the times until every node knows the new node, and until the new node
    /// knows every node. A time is nil if `limit` passes first.
    public mutating func timeToJoin(limit: Duration = .seconds(120)) -> (known: Duration?, knowing: Duration?) {
        let start = cluster.now
        let name = cluster[nodeCount].myself.id
        try? cluster.meet(0, nodeCount)
        var (known, knowing): (Duration?, Duration?) = (nil, nil)
        while cluster.now - start < limit, known == nil || knowing == nil {
            cluster.run(for: .milliseconds(100))
            if known == nil, cluster.running.allSatisfy({ cluster[$0].nodes.index(of: name) != nil }) {
                known = cluster.now - start
            }
            if knowing == nil, cluster[nodeCount].nodes.count == nodeCount + 1 { knowing = cluster.now - start }
        }
        return (known, knowing)
    }

    /// Makes a change of CLUSTER EVERYWHERE, and returns the time until all members have it; nil if `limit` passes first.
    public mutating func timeToShare(limit: Duration = .seconds(10)) throws(SharingRefusal) -> Duration? {
        let start = cluster.now
        _ = try cluster.administer(0) { (state, now) throws(SharingRefusal) in
            try state.share([SharedKey(.setting, Array("hz".utf8)): Array("20".utf8)], at: now)
        }
        while (0..<nodeCount).contains(where: { cluster[$0].sharedTable.digest != cluster[0].sharedTable.digest }) {
            guard cluster.now - start < limit else { return nil }
            cluster.run(for: .milliseconds(1))
        }
        return cluster.now - start
    }

    /// Crashes `victims`, and returns the time until all other primaries have marked them as dead; nil if `limit`
    /// passes first.
    public mutating func timeToFail(_ victims: [Int], silently: Bool, limit: Duration = .seconds(120)) -> Duration? {
        let names = victims.map { cluster[$0].myself.id }
        for victim in victims { cluster.crash(victim, silently: silently) }
        let start = cluster.now
        let observers = cluster.running.filter { $0 < nodeCount }
        while cluster.now - start < limit {
            cluster.run(for: .milliseconds(100))
            let isKnown = observers.allSatisfy { number in
                let nodes = cluster[number].nodes
                return names.allSatisfy { name in nodes.index(of: name).map { nodes[$0].isFailed } ?? false }
            }
            if isKnown { return cluster.now - start }
        }
        return nil
    }
}
