// Three primaries with the server's engine and gateway, for tests that decide on each step.
//
// No cluster protocol runs: the test changes the slot maps and conditions. The keys `b`, `c` and `a` belong to the
// nodes 0, 1 and 2.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusSystem

final class GatewayCluster: SimulatedNetwork {
    private static let ranges = ["0-5460", "5461-10922", "10923-16383"]
    private static let usualMaps = maps(ranges)

    private(set) var workers: [SimulatedWorker] = []
    /// The nodes that neither run nor exchange bytes.
    var stopped: Set<Int> = []
    /// The nodes whose new changes are not safe, until they leave this set.
    var unconfirmed: Set<Int> = []
    /// The unconfirmed nodes whose changes are lost.
    var replaced: Set<Int> = []
    private var links: [SimulatedLink] = []

    init() {
        workers = Self.usualMaps.enumerated().map { number, map in
            let node = TestNode(cluster: true, others: SessionCommands.all + ScriptCommands.all)
            node.core.conditions.change { $0.slotMap = map }
            return SimulatedWorker(map.members[0].id, node, in: self, seed: UInt64(number))
        }
    }

    deinit { for worker in workers { worker.stop() } }

    subscript(number: Int) -> SimulatedWorker { workers[number] }

    // MARK: Time

    /// Lets time pass, gives each node a turn, and moves all bytes one hop.
    func step(milliseconds: Int64 = 1) {
        for worker in workers { worker.node.advance(milliseconds: milliseconds) }
        let running = workers.indices.filter { !stopped.contains($0) }.map { workers[$0] }
        for worker in running { worker.turn() }
        for (from, to) in links.flatMap(\.directions) where running.contains(where: { $0 === to.worker }) {
            to.receive(from: from)
        }
        links.removeAll(where: \.hasEnded)
    }

    func run(milliseconds: Int64) { for _ in 0..<milliseconds / 20 { step(milliseconds: 20) } }

    /// Steps until the client has all replies, or the time is over. Returns them as `TestClient.say` does.
    @discardableResult
    func replies(to client: SimulatedClient, withinMilliseconds limit: Int64 = 1000) -> String {
        let start = workers[0].node.now
        while case let elapsed = workers[0].node.now - start, client.isWaiting, elapsed < limit {
            step(milliseconds: elapsed < 50 ? 1 : 20)
        }
        return TestClient.shown(client.receive())
    }

    /// Sends lines as one pipeline of a new client, and returns the replies.
    @discardableResult
    func say(_ lines: String..., on entry: Int = 0) -> String {
        let client = workers[entry].connect()
        defer { workers[entry].close(client.session) }
        client.send(lines)
        return replies(to: client)
    }

    // MARK: Slots

    /// Returns the map of each node.
    ///
    /// - Parameters:
    ///   - ranges: the slots of each node, as in nodes.conf.
    ///   - move: a slot that moves key by key.
    static func maps(
        _ ranges: [String] = ranges,
        move: (slot: Int, from: Int, to: Int)? = nil,
        level: FeatureLevel = .current
    ) -> [SlotMap] {
        let ids = ranges.indices.map { String(repeating: "\($0 + 1)", count: NodeID.textLength) }
        return ranges.indices.map { own in
            var lines = ranges.indices.map {
                "\(ids[$0]) 10.0.0.\($0 + 1):7000@17000 \($0 == own ? "myself," : "")master - 0 0 \($0 + 1) connected \(ranges[$0])"
            }
            if let move, move.from == own { lines[own] += " [\(move.slot)->-\(ids[move.to])]" }
            if let move, move.to == own { lines[own] += " [\(move.slot)-<-\(ids[move.from])]" }
            return SlotState.map(
                of: lines.joined(separator: "\n") + "\nvars currentEpoch 3 lastVoteEpoch 0\n",
                level: level
            )
        }
    }

    func adopt(_ maps: [SlotMap], on numbers: [Int] = [0, 1, 2]) {
        for number in numbers { workers[number].node.core.conditions.change { $0.slotMap = maps[number] } }
    }

    // MARK: The network

    func connect(_ worker: SimulatedWorker, to node: NodeID, token: Poller.Token) -> SimulatedLink? {
        guard let owner = workers.first(where: { $0.id == node }) else { return nil }
        links.append(SimulatedLink(from: worker, token: token, to: owner))
        return links.last
    }

    func durability(of worker: SimulatedWorker) -> () -> Bool? {
        guard let number = unconfirmed.first(where: { workers[$0] === worker }) else { return { true } }
        return { [unowned self] in replaced.contains(number) ? false : unconfirmed.contains(number) ? nil : true }
    }

    /// Closes all links, and drops the bytes that are on their way.
    func breakLinks() {
        for (from, _) in links.flatMap(\.directions) { from.reset() }
    }
}
