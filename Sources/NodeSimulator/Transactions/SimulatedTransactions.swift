// Clients that append one number to the lists of several shards at once, or read several lists at once.
//
// The coordinator, the recovery, the transaction table and the steps are the server's. The numbers are negative, unlike
// those of single writes.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusSimulator
internal import ApusTransactions

final class SimulatedTransactions {
    private struct Client {
        let coordinator: TransactionCoordinator
        let transport: SimulatedTransport
        let keys: [ListKey]
        /// Nil for a read.
        let number: Int?
    }

    private struct Append {
        let keys: [ListKey]
        /// Nil if the client does not know.
        var isCommitted: Bool?
    }

    private static let clientCount = 3

    /// Whether clients begin new transactions.
    var isBusy = false
    var streams: [SimulatedStream] = []
    /// The transactions whose clients have got their replies.
    private(set) var doneCount = 0
    private var clients: [Client] = []
    private var recoveries: [(id: TransactionID, recovery: Recovery, transport: SimulatedTransport)] = []
    private var appends: [Int: Append] = [:]
    private var findings: [String] = []
    /// All entry nodes share it, so they also meet terms that are out of date.
    private let context = CoordinatorContext(origin: 0)
    private var nextTick: Moment?
    private let skipsLocks: Bool

    init(skipsLocks: Bool) { self.skipsLocks = skipsLocks }

    /// Whether no client waits, and no node has a record.
    func isQuiet(in cluster: DataCluster) -> Bool {
        clients.isEmpty && cluster.simulation.running.allSatisfy { cluster[$0].transactions.records.isEmpty }
    }

    func step(in cluster: DataCluster, awake: [Int]) {
        if isBusy, clients.count < Self.clientCount, let entry = awake.randomElement(using: &cluster.random) {
            if skipsLocks { for number in awake { cluster[number].transactions.skipLocks(true) } }
            begin(on: entry, in: cluster)
        }
        if cluster.simulation.now >= nextTick ?? cluster.simulation.now { tick(awake, in: cluster) }
        for _ in 0..<Int.random(in: 1...4, using: &cluster.random) {
            clients.removeAll { hasEnded($0, awake: awake, in: cluster) }
            recoveries.removeAll { _, recovery, transport in
                guard !transport.isAlive || awake.contains(transport.entry) && recovery.advance(transport) != nil else {
                    return false
                }
                transport.end()
                return true
            }
            streams.removeAll { !$0.advance(in: cluster) }
        }
    }

    private func tick(_ awake: [Int], in cluster: DataCluster) {
        nextTick = cluster.simulation.now + .milliseconds(100)
        for number in awake {
            for transaction in cluster[number].executor.tendTransactions()
            where !recoveries.contains(where: { $0.id == transaction.id && $0.transport.entry == number }) {
                let transport = SimulatedTransport(on: number, in: cluster)
                recoveries.append((transaction.id, Recovery(transaction, at: transport.now), transport))
            }
        }
    }

    // MARK: Clients

    private func begin(on entry: Int, in cluster: DataCluster) {
        let keys = Array(
            cluster.keys.shuffled(using: &cluster.random).prefix(.random(in: 2...3, using: &cluster.random))
        )
        let number = Int.random(in: 0..<3, using: &cluster.random) == 0 ? nil : -1 - appends.count
        var lines = keys.map { "LRANGE \($0.name) 0 -1" }
        if let number {
            appends[number] = Append(keys: keys)
            // The second list gets its element directly, by a move between shards, or by a copy.
            let (source, other) = ("{\(keys[0].name)}source", "{\(keys[1].name)}other")
            let ways = [
                ["RPUSH \(keys[1].name) \(number)"],
                ["RPUSH \(source) \(number)", "LMOVE \(source) \(keys[1].name) LEFT RIGHT"],
                [
                    "RPUSH \(source) \(number)", "RENAME \(source) \(other)",
                    "LMOVE \(other) \(keys[1].name) LEFT RIGHT",
                ],
            ]
            lines = keys.map { "RPUSH \($0.name) \(number)" }
            lines.replaceSubrange(1...1, with: ways.randomElement(using: &cluster.random) ?? [])
        }
        let transport = SimulatedTransport(on: entry, in: cluster)
        let request = TransactionRequest(lines.map(DataNode.parse), in: 0, of: 1)
        let coordinator = TransactionCoordinator(request, context, at: transport.now)
        clients.append(Client(coordinator: coordinator, transport: transport, keys: keys, number: number))
    }

    private func hasEnded(_ client: Client, awake: [Int], in cluster: DataCluster) -> Bool {
        if client.transport.isAlive {
            let output = ReplyBuffer(capacity: 256)
            output.array(client.keys.count)
            guard awake.contains(client.transport.entry),
                let outcome = client.coordinator.advance(client.transport, output)
            else {
                return false
            }
            note(outcome, of: client, output.unsent, at: cluster.simulation.now)
        }
        client.transport.end()
        return true
    }

    private func note(_ outcome: TransactionOutcome, of client: Client, _ replies: Bytes, at now: Moment) {
        var isCommitted: Bool?
        switch outcome {
        case .done:
            (isCommitted, doneCount) = (true, doneCount + 1)
            guard client.number == nil else { break }
            let lists = replies.elements.map { $0.elements.compactMap { Int($0.string.text) } }
            findings += contradictions(in: Array(zip(client.keys, lists))).prefix(1).map {
                "\(now): a read shows that \($0)"
            }
        case .repliesLost: isCommitted = true
        case .unknown: break
        case .timeout, .unreachable: isCommitted = false
        case .brokenWatch, .refused, .unsupported: findings.append("\(now): a transaction has ended with \(outcome)")
        }
        if let number = client.number { appends[number]?.isCommitted = isCommitted }
    }

    // MARK: Checks

    /// Checks the data of a cluster that has recovered.
    func check(_ lists: [(key: ListKey, numbers: [Int])]) -> [String] {
        let present = Set(lists.flatMap(\.numbers))
        let wrong = appends.filter { $1.isCommitted == !present.contains($0) }.keys.sorted()
        return findings + contradictions(in: lists)
            + wrong.map {
                "the transaction \($0) is \(present.contains($0) ? "applied, although it was refused" : "lost")"
            }
    }

    /// The transactions that two lists share must be in both or in neither, once, and in the same order.
    private func contradictions(in lists: [(key: ListKey, numbers: [Int])]) -> [String] {
        lists.indices.flatMap { index in lists[..<index].map { ($0, lists[index]) } }.compactMap { one, other in
            func isShared(_ number: Int) -> Bool {
                appends[number].map { $0.keys.contains(one.key) && $0.keys.contains(other.key) } ?? false
            }
            let (left, right) = (one.numbers.filter(isShared), other.numbers.filter(isShared))
            guard left != right || Set(left).count < left.count else { return nil }
            return
                "transactions are torn: \(one.key.name) has \(left.suffix(8)), and \(other.key.name) has \(right.suffix(8))"
        }
    }
}
