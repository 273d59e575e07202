// The target's part in a `MigrationTask`: asks the owner for the slots, and asks again after each failure.

internal import ApusCluster
internal import ApusConfiguration
internal import ApusEngine
internal import ApusLink
internal import ApusStorage
internal import ApusSystem
internal import Glibc

/// Thread: `slot-import`.
struct ImportAttempts {
    private let task: MigrationTask
    private let migrations: SlotMigrations

    private static let retryMilliseconds: Int64 = 1000

    init(_ task: MigrationTask, _ migrations: SlotMigrations) { (self.task, self.migrations) = (task, migrations) }

    /// Returns when the task or the node has ended.
    func run() {
        guard let cluster = migrations.cluster else { return }
        // The keys of a task that was just cancelled may still be there.
        wait { !migrations.imports.contains { $0.current == .cleansUp } }
        while isWanted, let source = findSource(cluster) {
            var random = SystemRandomNumberGenerator()
            let attempt = SlotMigration(
                name: .random(using: &random),
                isExport: false,
                task.ranges,
                from: source.id,
                to: task.target,
                .connecting
            )
            task.begin(attempt)
            do throws(SlotMigrationFailure) {
                try make(attempt, source, cluster)
            } catch {
                attempt.move(to: .failed, error.message)
                migrations.log.warning("\(attempt.description): failed. \(error.message)")
            }
            wait { attempt.current.isFinal }
            let next = Clock.steadyMilliseconds() + Self.retryMilliseconds
            wait { Clock.steadyMilliseconds() >= next }
        }
    }

    private var isWanted: Bool { !task.hasEnded && !migrations.storage.lifecycle.hasEnded }

    private func wait(until condition: () -> Bool) { while isWanted, !condition() { usleep(10_000) } }

    /// Cancels the task, and returns nil, if the slots cannot be imported any more.
    private func findSource(_ cluster: ClusterPort) -> SlotSource? {
        cluster.wait { [task] context in
            do throws(ClusterError) {
                return try context.state.source(of: task.ranges, moving: SlotSet())
            } catch {
                task.noteCancellation(error.text)
                return nil
            }
        }
    }

    /// Throws if the attempt fails before a worker has begun the import.
    private func make(_ attempt: SlotMigration, _ source: SlotSource, _ cluster: ClusterPort)
        throws(SlotMigrationFailure)
    {
        let configuration = migrations.storage.configuration.current
        let port = configuration.tls.encryptsReplication ? source.tlsPort : source.port
        let address = SocketAddress(host: source.host, port: port)
        switch source.kind {
        case .apus:
            let connection = try connect(to: address, configuration, login: configuration.authentication)
            attempt.move(to: .readsReply)
            try ask(["OPEN"], for: "+OK", on: connection)
            let order = ["EXPORT", "\(task.id)", "\(attempt.name)", "\(source.id)", "\(task.target)"]
            try ask(order + task.ranges.words, for: "+OK", on: connection)
            try register(attempt, cluster, configuration)
            let (transport, received) = connection.link.release()
            begin(attempt, on: transport, received: received, peer: address)
        case .redis(let secret):
            let login = Request.login(user: Array(InternalSecret.userName.utf8), password: secret.bytes)
            let changes = try connect(to: address, configuration, login: login)
            attempt.move(to: .readsReply)
            // Another node at this address would refuse, because it does not own the slots.
            try ask(["CONF", "NODE-ID", "\(task.target)"], for: "+OK", on: changes)
            try ask(["SYNC", "\(task.id)"] + task.ranges.words, for: "+RDBCHANNELSYNCSLOTS", on: changes)
            let snapshot = try connect(to: address, configuration, login: login)
            try ask(["RDBCHANNEL", "\(task.id)"], for: "+SLOTSSNAPSHOT", on: snapshot)
            guard let poller = Poller(), let (near, far) = try? Transport.pair() else { throw .noDescriptors }
            let relay = RedisSourceRelay(
                attempt,
                snapshot: snapshot.link,
                changes: changes.link,
                worker: Link(near),
                configuration.migrationTasks
            )
            do throws(SlotMigrationFailure) {
                try register(attempt, cluster, configuration)
            } catch {
                far.close()
                throw error
            }
            begin(attempt, on: far, received: [], peer: address)
            do throws(SlotMigrationFailure) {
                try relay.run(poller)
            } catch {
                migrations.abandonImport(attempt, error)
            }
        case .other: throw SlotMigrationFailure("The source node is neither Apus nor Redis 8")
        }
    }

    // MARK: The handshake

    private func connect(
        to address: SocketAddress,
        _ configuration: Configuration,
        login: Request?
    ) throws(SlotMigrationFailure) -> BlockingLink {
        let (connection, reply): (BlockingLink, String?)
        do throws(LinkError) {
            connection = try BlockingLink.connect(to: address, migrations.replication.encryption, configuration)
            connection.isWanted = { isWanted }
            reply = if let login { try connection.ask(login) } else { nil }
        } catch {
            throw SlotMigrationFailure(toSource: error)
        }
        if let reply, reply != "+OK" { throw SlotMigrationFailure("Error reply to AUTH from the source: \(reply)") }
        return connection
    }

    /// Sends CLUSTER SYNCSLOTS with these arguments.
    private func ask(
        _ arguments: [String],
        for expected: String,
        on connection: BlockingLink
    ) throws(SlotMigrationFailure) {
        let reply: String
        do throws(LinkError) {
            reply = try connection.ask(Request(["CLUSTER", "SYNCSLOTS"] + arguments))
        } catch {
            throw SlotMigrationFailure(toSource: error)
        }
        guard reply.hasPrefix(expected) else {
            throw SlotMigrationFailure("Error reply to CLUSTER SYNCSLOTS \(arguments[0]) from the source: \(reply)")
        }
    }

    /// Makes the checks of CLUSTER SYNCSLOTS ESTABLISH, and adds the attempt to the migrations of the node.
    private func register(
        _ attempt: SlotMigration,
        _ cluster: ClusterPort,
        _ configuration: Configuration
    ) throws(SlotMigrationFailure) {
        let refusal = cluster.wait { [migrations] context -> String? in
            do throws(ClusterError) {
                let moving = migrations.slots(isExport: false)
                _ = try context.state.importRequest(Array(attempt.beginning.dropFirst(3)), moving: moving)
            } catch {
                return error.text
            }
            attempt.move(to: .waitsForSource)
            attempt.noteSignOfLife()
            migrations.add(attempt, limit: configuration.slotMigrationLogLength)
            return nil
        }
        if let refusal { throw SlotMigrationFailure(refusal) }
    }

    /// Passes the connection to the first worker, which runs the commands that arrive on it.
    private func begin(_ attempt: SlotMigration, on transport: Transport, received: [UInt8], peer: SocketAddress) {
        migrations.core.onFirstWorker { [task, migrations] executor in
            migrations.adoptSource(
                ImportConnection(transport: transport, received: received, peer: peer),
                attempt,
                executor
            )
            // Until now, a cancellation has found no worker to stop.
            if task.isCancelled { migrations.abandonImport(attempt, SlotMigrationFailure("The task was cancelled")) }
        }
    }
}

/// A connection that this node has opened, and on which the source sends the commands of an import.
struct ImportConnection: Sendable {
    let transport: Transport
    /// The bytes that have arrived after the handshake.
    let received: [UInt8]
    let peer: SocketAddress
}

extension SlotMigrationFailure {
    fileprivate init(toSource error: LinkError) {
        switch error {
        case .system, .tls: self.init("Failed to connect to source node: \(error.replicationText)")
        case .timeout: self = .silence
        default: self = .lostSource
        }
    }
}
