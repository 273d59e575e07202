// The source's part in the handshake of a `MigrationTask`.
//
// A worker passes a connection here after CLUSTER SYNCSLOTS OPEN, or after Redis has logged in with its internal
// secret. From then on, the connection can send only these forms of CLUSTER SYNCSLOTS, and no other command:
//
//     EXPORT task attempt source target start end …     from Apus
//     CONF NODE-ID target, then SYNC task start end …   from Redis, on the connection for the changes
//     RDBCHANNEL task                                   from Redis, on the connection for the snapshot

internal import ApusCluster
internal import ApusConfiguration
internal import ApusEngine
internal import ApusLink
internal import ApusProtocol
internal import ApusStorage
internal import ApusSystem
internal import Synchronization

/// A target's request for one attempt.
struct ExportOrder: Sendable {
    let task: NodeID
    /// The name of the attempt.
    let name: NodeID
    let target: NodeID
    let ranges: SlotRanges
    /// Whether the request has the form of Redis.
    let isOfRedis: Bool
}

extension SlotMigrations {
    private static let greatestRequesterCount = 8

    /// Answers the requests of a target on a new thread. Closes the connection if too many are open. Thread: any.
    func answerRequests(on transport: Transport) {
        let connection = Link(transport)
        let isStarted =
            tasks.requesterCount.add(1, ordering: .relaxed).newValue <= Self.greatestRequesterCount
            && storage.lifecycle.start("slot-request") { [self] in
                ExportRequests(connection, self)?.run()
                tasks.requesterCount.subtract(1, ordering: .relaxed)
            }
        if !isStarted { tasks.requesterCount.subtract(1, ordering: .relaxed) }
    }
}

/// Thread: `slot-request`.
private final class ExportRequests {
    private let connection: Link
    private let migrations: SlotMigrations
    private let cluster: ClusterPort
    private let poller: Poller
    /// The node that CONF has named.
    private var target: NodeID?

    private static let handshakeMilliseconds: Int64 = 10_000
    /// Enough for a request with a range for each slot.
    private static let longestRequest = 1 << 20

    init?(_ connection: Link, _ migrations: SlotMigrations) {
        guard let cluster = migrations.cluster, let poller = Poller(), poller.watch(connection.transport.file, token: 1)
        else { return nil }
        (self.connection, self.migrations, self.cluster, self.poller) = (connection, migrations, cluster, poller)
    }

    func run() {
        let deadline = Clock.steadyMilliseconds() + Self.handshakeMilliseconds
        while let words = nextRequest(until: deadline) {
            do throws(ClusterError) {
                if try serve(words) { return }
            } catch {
                reply("-ERR " + String(decoding: error.text.utf8.map { $0 < 32 ? 32 : $0 }, as: UTF8.self))
            }
        }
    }

    /// Returns nil if the connection must be closed.
    private func nextRequest(until deadline: Int64) -> [String]? {
        var words: [String]?
        while Clock.steadyMilliseconds() < deadline, !migrations.storage.lifecycle.hasEnded {
            connection.flush()
            if connection.unsentByteCount == 0 {
                let isValid = try? connection.takeSlotCommands(upTo: 1) { arguments, _ in
                    words = (0..<arguments.count).map { arguments[$0].text }
                }
                guard isValid != nil, words == nil else { return words }
                guard connection.unread.count < Self.longestRequest else { return nil }
                if connection.read() > 0 || isValid != 0 { continue }
            }
            guard !connection.isClosed else { return nil }
            _ = poller.wait(milliseconds: 100)
        }
        return nil
    }

    private func reply(_ line: String) { connection.queue(Array("\(line)\r\n".utf8)) }

    /// Returns whether the handshake is over.
    private func serve(_ words: [String]) throws(ClusterError) -> Bool {
        guard words.count >= 3, words[0].uppercased() == "CLUSTER", words[1].uppercased() == "SYNCSLOTS" else {
            throw .onlyForMigration
        }
        let arguments = Array(words.dropFirst(3))
        switch (words[2].uppercased(), arguments.count) {
        case ("CONF", let count) where count > 0 && count % 2 == 0:
            try configure(arguments)
            return false
        case ("SYNC", let count) where count >= 3 && count % 2 == 1: try exportToRedis(arguments)
        case ("RDBCHANNEL", 1): try passToRelay(of: id(arguments[0]))
        case ("EXPORT", let count) where count >= 6 && count % 2 == 0: try exportToApus(arguments)
        default: throw .syntax
        }
        return true
    }

    private func id(_ word: String) throws(ClusterError) -> NodeID {
        guard let id = NodeID(word) else { throw .invalidTaskID }
        return id
    }

    private func configure(_ arguments: [String]) throws(ClusterError) {
        for index in stride(from: 0, to: arguments.count, by: 2) {
            let value = arguments[index + 1]
            switch arguments[index].uppercased() {
            case "NODE-ID":
                guard let id = NodeID(value), cluster.wait(for: { $0.state.isMember(id) }) else {
                    throw .unknownTaskTarget(value)
                }
                target = id
            case "CAPA": break
            default: throw .unknownTaskOption(arguments[index])
            }
        }
        reply("+OK")
    }

    private func exportToApus(_ arguments: [String]) throws(ClusterError) {
        let order = ExportOrder(
            task: try id(arguments[0]),
            name: try id(arguments[1]),
            target: try id(arguments[3]),
            ranges: try SlotRanges(pairs: arguments.dropFirst(4)),
            isOfRedis: false
        )
        guard try id(arguments[2]) == migrations.core.conditions.current.slotMap?.ownID else {
            throw .taskForForeignSlots
        }
        // The export sends the reply, because the connection is its own from its start.
        _ = try start(order, over: connection)
    }

    private func exportToRedis(_ arguments: [String]) throws(ClusterError) {
        let ranges = try SlotRanges(pairs: arguments.dropFirst())
        guard let target else { throw .unknownTaskTarget("") }
        var random = SystemRandomNumberGenerator()
        let order = ExportOrder(
            task: try id(arguments[0]),
            name: .random(using: &random),
            target: target,
            ranges: ranges,
            isOfRedis: true
        )
        guard let (near, far) = try? Transport.pair() else { throw .noDescriptors }
        let export = Link(near)
        let attempt = try start(order, over: Link(far))
        let channels = Mailbox<Link> { [poller] in poller.wake() }
        migrations.tasks.snapshotChannels.withLock { $0[order.task] = channels }
        defer { migrations.tasks.snapshotChannels.withLock { if $0[order.task] === channels { $0[order.task] = nil } } }
        reply("+RDBCHANNELSYNCSLOTS")
        let settings = migrations.storage.configuration.withLock { $0.migrationTasks }
        let relay = RedisTargetRelay(attempt, export: export, changes: connection, settings)
        do throws(SlotMigrationFailure) {
            try relay.run(poller, snapshotChannels: channels)
        } catch {
            migrations.abandonExport(attempt, .failed, error)
        }
    }

    private func passToRelay(of task: NodeID) throws(ClusterError) {
        guard let channels = migrations.tasks.snapshotChannels.withLock({ $0.removeValue(forKey: task) }) else {
            throw .noTask
        }
        reply("+SLOTSSNAPSHOT")
        channels.post(connection)
    }

    private func start(_ order: ExportOrder, over connection: Link) throws(ClusterError) -> SlotMigration {
        try cluster.wait { [migrations] context in
            Result { () throws(ClusterError) in try migrations.startExport(order, over: connection, context.state) }
        }.get()
    }
}
