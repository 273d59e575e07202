// The source's part in a slot migration. `SlotMigration` has all steps.

internal import ApusCluster
internal import ApusConfiguration
internal import ApusEngine
internal import ApusLink
internal import ApusPersistence
internal import ApusStorage
internal import ApusSystem
internal import Glibc
internal import Synchronization

/// Moves slots to another node.
///
/// Thread: `slot-export`, from `run` on. Other threads send events and set `isRecording`.
final class SlotExport: Sendable {
    enum Event: Sendable {
        /// A command has changed a key in the migrating slots.
        case change([UInt8], database: Int)
        /// The keys of the slots use this many bytes.
        case sizeIsKnown(byDatabase: [Int: DatabaseShare])
        case snapshotDidEnd(SystemError?)
        /// All changes before the pause were sent as events before this one.
        case writesArePaused
        /// The target may take the slots. With an offer, it needs a majority for that.
        case ownershipIsGranted(offer: SlotTransfer?)
        case offerDidEnd(isTaken: Bool)
        case ownersDidChange(SlotMap)
        /// The migration was ended by another thread.
        case ended
    }

    let migration: SlotMigration
    let events: Mailbox<Event>
    /// Whether writes to the migrating slots are sent as events.
    let isRecording = Atomic<Bool>(false)
    let flushes = Mutex(ExportFlushes())
    let request: SlotExportRequest
    /// Whether the target has asked for the slots, with a `MigrationTask`.
    let isOfTask: Bool
    private let migrations: SlotMigrations
    /// Nil if the process had no free descriptors.
    private let poller: Poller?
    /// The connection that the target has opened for a `MigrationTask`, until the thread takes it.
    private let accepted: Mutex<Link?>

    init(
        _ migration: SlotMigration,
        _ request: SlotExportRequest,
        _ migrations: SlotMigrations,
        accepted: Link? = nil
    ) {
        self.accepted = Mutex(accepted)
        isOfTask = accepted != nil
        (self.migration, self.request, self.migrations) = (migration, request, migrations)
        let poller = Poller()
        self.poller = poller
        events = Mailbox { poller?.wake() }
    }

    var targetKind: SlotEncoder.Target { request.runsRedis8 ? .redis8 : request.checksOwnID ? .apus : .valkey }

    /// Returns false, and fails the migration, if no thread can be started.
    func start() -> Bool {
        let lifecycle = migrations.storage.lifecycle
        let isStarted = poller.map { poller in lifecycle.start("slot-export") { [self] in run(poller) } } ?? false
        if !isStarted { migration.move(to: .failed, "Unable to start a thread") }
        return isStarted
    }

    private func run(_ poller: Poller) {
        migrations.log.notice("\(migration.description): begins. The target is node \(request.target)")
        migrations.record(.moving, migration)
        do throws(SlotMigrationFailure) {
            let connection = if let accepted = takeAccepted() { accepted } else { try connect() }
            let conversation = SlotExportConversation(self, connection, migrations)
            defer { conversation.end() }
            try conversation.run(events, poller)
        } catch {
            migration.move(to: .failed, error.message)
        }
        let progress = migration.progress
        migrations.log.notice("\(migration.description): \(progress.state.rawValue). \(progress.message)")
        migrations.record(progress.state == .succeeded ? .moved : .stayed, migration)
        migrations.didEnd(self)
    }

    /// Answers the target of a `MigrationTask`.
    private func takeAccepted() -> Link? {
        guard let connection = accepted.withLock({ $0.take() }) else { return nil }
        if !request.runsRedis8 { connection.queue(Array("+OK\r\n".utf8)) }  // Redis gets its reply from the relay.
        return connection
    }

    /// Connects to the target, authenticates if configured, and sends CLUSTER SYNCSLOTS ESTABLISH with the slot ranges.
    private func connect() throws(SlotMigrationFailure) -> Link {
        let configuration = migrations.storage.configuration.current
        let port = configuration.tls.encryptsReplication ? request.tlsPort : request.port
        let address = SocketAddress(host: request.host, port: port)
        let connection: BlockingLink
        do throws(LinkError) {
            connection = try BlockingLink.connect(to: address, migrations.replication.encryption, configuration)
        } catch .tls(let error) {
            throw SlotMigrationFailure("Unable to connect to target node: \(error)")
        } catch {
            let reason = if case .system(let error) = error { error.reason } else { "Connection timed out" }
            throw SlotMigrationFailure("Unable to connect to target node: \(reason)")
        }
        if let authentication = configuration.authentication {
            migration.move(to: .readsAuthenticationReply)
            let reply = try ask(authentication, on: connection)
            guard reply.hasPrefix("+") else {
                throw SlotMigrationFailure("Failed to AUTH to target node: \(reply)")
            }
        }
        migration.move(to: .readsReply)
        do throws(LinkError) {
            if !request.checksOwnID, let cluster = migrations.cluster {
                try connection.requireNode(request.target, at: address, cluster)
            }
        } catch .otherNode, .unconfirmedNode {
            throw SlotMigrationFailure("The server at \(address.description) has not shown that it is the target node")
        } catch .timeout {
            throw .silence
        } catch {
            throw .lostTarget
        }
        if targetKind == .valkey { try loadLibraries(on: connection) }
        let words = migration.beginning + (request.checksOwnID ? ["TARGET", "\(request.target)"] : [])
        let reply = try ask(Request(words), on: connection)
        guard reply == "+OK" else {
            // A server refuses a long command of a stranger for its size.
            let isStranger = reply.split(separator: " ").contains("unauthenticated")
            let cause = isStranger ? ". The target needs a password: set masterauth here" : ""
            throw SlotMigrationFailure("Received error during handshake to target: \(reply)\(cause)")
        }
        return connection.link
    }

    /// Gives a target of Valkey the libraries that it lacks. It refuses the others, which would end a migration that
    /// has begun.
    private func loadLibraries(on connection: BlockingLink) throws(SlotMigrationFailure) {
        for source in migrations.core.scripts.librarySources {
            let reply = try ask(["FUNCTION", "LOAD", source], on: connection)
            if reply.hasPrefix("$"), (try? connection.line()) == nil { throw .lostTarget }
        }
    }

    private func ask(
        _ request: Request,
        on connection: BlockingLink
    ) throws(SlotMigrationFailure) -> String {
        do throws(LinkError) {
            return try connection.ask(request)
        } catch .timeout {
            throw .silence
        } catch {
            throw .lostTarget
        }
    }
}
