// Clients that append one number to the lists of several shards at once, or read several lists at once, or append
// a series of numbers in a pipeline.
//
// They use the server's own gateway, with MULTI and with scripts. The numbers are negative, unlike those of single writes.

internal import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusGateway
internal import ApusProtocol
internal import ApusSimulator
internal import ApusTransactions

final class SimulatedTransactions {
    private struct Client {
        let connection: SimulatedClient
        let entry: Int
        let form: RequestForm
        let keys: [ListKey]
        /// Nil for a read.
        let number: Int?
    }

    private struct PipeliningClient {
        let connection: SimulatedClient
        let entry: Int
        let writes: [SimulatedPipelines.Write]
    }

    private struct Append {
        let keys: [ListKey]
        /// Nil if the client does not know.
        var isCommitted: Bool?
    }

    private static let clientCount = 3
    private static let burstCount = 12
    private static let timeouts = ["-", "-EXECABORT Transaction discarded because of: "].map {
        $0 + "CLUSTERDOWN The command has not run"
    }

    /// Whether clients begin new transactions.
    var isBusy = false
    /// The transactions whose clients have got their replies.
    private(set) var doneCounts: [RequestForm: Int] = [:]
    /// The runs that the pipelines have taken, and those among them that were cut short.
    private(set) var runCounts = (all: 0, shortened: 0)
    private var clients: [Client] = []
    private var pipeliner: PipeliningClient?
    private var pipelines = SimulatedPipelines()
    private var appends: [Int: Append] = [:]
    private var findings: [String] = []
    private let gateways: DataGateways
    private let kind: DataRun.Transactions
    private let forms: [RequestForm]

    init(in cluster: DataCluster, kind: DataRun.Transactions) {
        gateways = DataGateways(cluster)
        self.kind = kind
        // Drafts rely on locks, so the run without them has no scripts.
        let scripts =
            kind == .withoutLocks ? [] : RequestForm.allCases.filter { $0.declaresKeys || kind != .besideApus11 }
        forms = [.multi] + scripts
    }

    /// Whether no client waits, and no node has a record.
    func isQuiet(in cluster: DataCluster) -> Bool {
        clients.isEmpty && pipeliner == nil
            && cluster.simulation.running.allSatisfy { number in
                // The locks of a script or a read have no record.
                let table = cluster[number].transactions
                return table.records.isEmpty && table.figures(at: cluster[number].engine.now).preparedCount == 0
            }
    }

    func step(in cluster: DataCluster, awake: [Int]) {
        gateways.followProcesses()
        if isBusy, clients.count < Self.clientCount, let entry = awake.randomElement(using: &cluster.random) {
            if kind == .withoutLocks { for number in awake { cluster[number].transactions.skipLocks(true) } }
            let mayPipeline = pipeliner == nil && kind != .withoutLocks && Bool.random(using: &cluster.random)
            if mayPipeline { beginPipeline(on: entry, in: cluster) } else { begin(on: entry, in: cluster) }
            // No pipeline begins during a burst, and the run without order needs many.
            if kind != .withoutOrder, Int.random(in: 0..<100, using: &cluster.random) == 0 {
                for _ in 0..<Self.burstCount { begin(on: entry, in: cluster) }
            }
        }
        guard !isIdle(cluster) else { return }
        for _ in 0..<Int.random(in: 1...4, using: &cluster.random) { gateways.turn(awake) }
        clients.removeAll { client in
            guard !client.connection.isWaiting else { return false }
            if !client.connection.isClosed {
                client.connection.receive().withBytes { note($0, of: client, at: cluster.simulation.now) }
            }
            gateways.workers[client.entry]?.close(client.connection.session)
            return true
        }
        if pipeliner?.connection.isWaiting == false, let client = pipeliner.take() {
            endPipeline(of: client, at: cluster.simulation.now)
        }
    }

    private func isIdle(_ cluster: DataCluster) -> Bool {
        clients.isEmpty && pipeliner == nil && !cluster.processes.contains { $0.data.transactions.isActive }
    }

    // MARK: Clients

    private func begin(on entry: Int, in cluster: DataCluster) {
        guard let connection = gateways.workers[entry]?.connect() else { return }
        let keys = Array(
            cluster.keys.shuffled(using: &cluster.random).prefix(.random(in: 2...3, using: &cluster.random))
        )
        let number = Int.random(in: 0..<3, using: &cluster.random) == 0 ? nil : -1 - appends.count
        var commands = keys.map { ListCommand.read($0.name) }
        if let number {
            appends[number] = Append(keys: keys)
            // The second list gets its element directly, by a move between shards, or by a copy.
            let (source, other, target) = ("{\(keys[0].name)}source", "{\(keys[1].name)}other", keys[1].name)
            let ways: [[ListCommand]] = [
                [.push(number, to: target)],
                [.push(number, to: source), .move(source, to: target)],
                [.push(number, to: source), .rename(source, to: other), .move(other, to: target)],
            ]
            commands = keys.map { .push(number, to: $0.name) }
            commands.replaceSubrange(1...1, with: ways.randomElement(using: &cluster.random) ?? [])
        }
        let form = forms.randomElement(using: &cluster.random) ?? .multi
        connection.send(form.lines(for: commands))
        clients.append(Client(connection: connection, entry: entry, form: form, keys: keys, number: number))
    }

    /// Reads the last reply as docs/gateway.md tells a client to.
    private func note(_ replies: Bytes, of client: Client, at now: Moment) {
        var scanner = ReplyScanner()
        var reply = replies
        while let range = try? scanner.next(in: replies) { reply = replies[range] }
        if !reply.isError {
            doneCounts[client.form, default: 0] += 1
            let numbers = (client.number == nil ? reply.elements : []).map {
                $0.elements.compactMap { Int($0.string.text) }
            }
            let lists = zip(client.keys, numbers).map { (key: $0, numbers: $1) }
            findings += contradictions(in: lists).prefix(1).map { "\(now): a read shows that \($0)" }
            pipelines.noteRead(of: lists)
        }
        let isCommitted = isCommitted(after: reply, to: "a transaction (\(client.form))", at: now)
        if let number = client.number { appends[number]?.isCommitted = isCommitted }
    }

    /// Returns nil if the client cannot know.
    private func isCommitted(after reply: Bytes, to request: String, at now: Moment) -> Bool? {
        if !reply.isError || reply.begins(with: "-ERR The transaction is committed") { return true }
        if Self.timeouts.contains(where: reply.begins) { return false }
        if !reply.begins(with: "-ERR The outcome of the write is unknown") {
            findings.append("\(now): \(request) has ended with \(reply.headLine.text)")
        }
        return nil
    }

    // MARK: Pipelines

    private func beginPipeline(on entry: Int, in cluster: DataCluster) {
        guard let worker = gateways.workers[entry] else { return }
        worker.gateway.settings.runs = .always
        if kind == .withoutOrder { worker.gateway.settings.consistency = .perKey }
        worker.gateway.resetStatistics()
        let writes = (0..<Int.random(in: 3...9, using: &cluster.random)).map { _ in
            let write = (
                key: cluster.keys.randomElement(using: &cluster.random) ?? cluster.keys[0], number: -1 - appends.count
            )
            appends[write.number] = Append(keys: [write.key])
            return write
        }
        pipelines.add(writes)
        pipeliner = PipeliningClient(connection: worker.connect(), entry: entry, writes: writes)
        pipeliner?.connection.send(writes.map { ListCommand.push($0.number, to: $0.key.name).line })
    }

    private func endPipeline(of client: PipeliningClient, at now: Moment) {
        var answeredCount = 0
        client.connection.receive().withBytes { replies in
            var scanner = ReplyScanner()
            for write in client.writes {
                guard let range = try? scanner.next(in: replies) else { return }
                answeredCount += 1
                appends[write.number]?.isCommitted = isCommitted(
                    after: replies[range],
                    to: "a write of a pipeline",
                    at: now
                )
            }
        }
        guard !client.connection.isClosed else {
            return pipelines.noteLostEntry(before: client.writes[answeredCount...])
        }
        if answeredCount < client.writes.count { findings.append("\(now): a pipeline lacks a reply") }
        guard let worker = gateways.workers[client.entry] else { return }
        runCounts.all += worker.gateway.counters.runCount
        runCounts.shortened += worker.gateway.counters.shortenedRunCount
        worker.close(client.connection.session)
    }

    // MARK: Checks

    /// Checks the data of a cluster that has recovered.
    func check(_ lists: [(key: ListKey, numbers: [Int])]) -> [String] {
        let present = Set(lists.flatMap(\.numbers))
        let wrong = appends.filter { $1.isCommitted == !present.contains($0) }.keys.sorted()
        return findings + contradictions(in: lists) + pipelines.check(lists) { appends[$0]?.isCommitted == true }
            + wrong.map {
                "the transaction \($0) is \(present.contains($0) ? "applied, although it was refused" : "lost")"
            }
    }

    /// The transactions that two lists share must be in both or in neither, once, and in the same order.
    func contradictions(in lists: [(key: ListKey, numbers: [Int])]) -> [String] {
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
