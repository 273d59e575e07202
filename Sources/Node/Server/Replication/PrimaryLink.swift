// The connection to the primary: connects, agrees on a common history, and receives a snapshot if there is none. Then a
// worker takes over the connection, and runs the primary's changes like the commands of a client.

internal import ApusCluster
internal import ApusConfiguration
internal import ApusEngine
internal import ApusLink
internal import ApusProtocol
internal import ApusStorage
internal import ApusSystem
internal import Glibc
internal import Synchronization

extension LinkError {
    static func refused(_ reply: String) -> LinkError { .abandoned("the primary refuses: \(reply)") }

    static func loading(_ failure: LoadingFailure) -> LinkError {
        .abandoned("Failed trying to load the MASTER synchronization DB from disk: \(failure)")
    }

    /// The failure of the link to the primary, for the log.
    var replicationText: String {
        switch self {
        case .system(let error): error.description
        case .tls(let error): error.description
        case .timeout: "Timeout connecting to the MASTER... It does not answer"
        case .closed: "the primary has closed the connection"
        case .malformed, .oversizedReply: "the primary sent an unexpected reply"
        case .unexpected(let line): "the primary sent an unexpected line: \(line)"
        case .abandoned(let reason): reason
        case .otherNode(let id): "another server has the address of node \(id), so no data are copied"
        case .unconfirmedNode(let id):
            "node \(id) does not answer on the cluster bus, and CLUSTER MYID is refused, so no data are copied"
        case .stopped: "stopped"
        }
    }
}

/// The connection to the primary after PSYNC has succeeded.
struct PrimaryStream: Sendable {
    let link: PrimaryLink
    let transport: Transport
    /// The first bytes of the stream, which came with the last reply.
    let received: [UInt8]
    /// The primary's replication ID.
    let history: String
    /// The offset before `received`.
    let offset: Int64
    /// Whether this was a full resynchronization, not a partial one.
    let isNew: Bool
    /// The offset at which this node has caught up; 0 if the primary has not named one.
    let catchUpOffset: Int64
    /// The offset up to which the stream continues the former history; 0 if the primary has not named one.
    var branchOffset: Int64 = 0
}

/// Follows one primary until it is stopped. If the connection breaks, it connects again.
///
/// Thread: any. Connecting and loading run on its own thread.
final class PrimaryLink: Sendable {
    let address: SocketAddress
    /// The id of the primary; nil without cluster mode.
    let nodeID: NodeID?
    let replication: Replication
    /// Whether the other node is a replica that must first become a primary (FAILOVER).
    private let asksForPromotion: Bool
    private let isStopped = Atomic<Bool>(false)
    /// Whether the last attempt was refused because of `maxclients`.
    private let isPrimaryFull = Atomic(false)
    /// Whether a worker has the connection.
    private let isHandedOver = Atomic<Bool>(false)
    /// Signalled when the link is stopped, or when a worker gives up the connection.
    private let change = Semaphore()
    /// Takes the place of `repl-diskless-load swapdb` after an attempt has lacked room, until a snapshot is loaded.
    let fallbackLoading = Mutex<SnapshotLoading?>(nil)
    private let threadStart = Mutex(Start.due)

    private enum Start { case due, refused, started }

    init(to address: SocketAddress, nodeID: NodeID?, _ replication: Replication, asksForPromotion: Bool) {
        (self.address, self.nodeID) = (address, nodeID)
        (self.replication, self.asksForPromotion) = (replication, asksForPromotion)
    }

    /// Starts the link's thread unless it runs.
    func start() {
        threadStart.withLock { start in
            guard start != .started else { return }
            if storage.lifecycle.start("replication", interrupt: stop, { [self] in run() }) { return start = .started }
            if start == .due, !storage.lifecycle.hasEnded {
                log.warning("Replication is delayed: \(Thread.refusalReason)")
            }
            start = .refused
        }
    }

    /// Starts the thread if the system has refused it before.
    func retryStart() { if threadStart.withLock({ $0 == .refused }) { start() } }

    @Sendable func stop() {
        isStopped.store(true, ordering: .sequentiallyConsistent)
        change.signal()
    }

    /// Called when the worker has closed the connection.
    func didClose() {
        isHandedOver.store(false, ordering: .sequentiallyConsistent)
        change.signal()
    }

    var storage: Storage { replication.storage }
    var core: Core { replication.core }
    var log: Log { replication.log }

    /// Whether this node still follows the primary with this link.
    var isCurrent: Bool {
        !isStopped.load(ordering: .sequentiallyConsistent) && replication.isCurrent(self)
    }

    private func run() {
        while isCurrent, storage.isLoading || storage.isStaging { sleep(milliseconds: 10) }
        while isCurrent {
            log.notice("Connecting to MASTER \(address.description)")
            do throws(LinkError) {
                try connect()
                while isCurrent, isHandedOver.load(ordering: .sequentiallyConsistent) { change.wait() }
                replication.changeStatus(self) { $0.phase = .connect }
            } catch {
                guard isCurrent else { return }
                log.warning("Replication: \(error.replicationText)")
                replication.changeStatus(self) { $0.phase = .connect }
                sleep(milliseconds: isPrimaryFull.load(ordering: .relaxed) ? 100 : 1000)
            }
        }
    }

    private func sleep(milliseconds: Int32) {
        for _ in 0..<milliseconds / 10 where !isStopped.load(ordering: .relaxed) { usleep(10_000) }
    }

    /// Synchronizes with the primary, and passes the connection to a worker.
    private func connect() throws(LinkError) {
        let configuration = storage.configuration.current
        replication.changeStatus(self) { $0.phase = .connecting }
        let connection = try BlockingLink.connect(to: address, replication.encryption, configuration)
        connection.isWanted = { self.isCurrent }
        replication.changeStatus(self) { $0.phase = .handshake }
        try introduce(on: connection, configuration)
        // Long commands that began before this node became a replica may still add changes. No other node has these
        // changes, so the position from which this node continues must include them.
        if !asksForPromotion { try whenAllValuesAreHere() }
        let (history, offset) = storage.changeLog.resumePosition
        let isFailover = asksForPromotion && replication.failover != nil
        let position = [history ?? "?", history == nil ? "-1" : "\(offset + 1)"]
        let reply = try connection.ask(Request(["PSYNC"] + position + (isFailover ? ["FAILOVER"] : [])))
        if isFailover {
            guard reply.hasPrefix("+CONTINUE") || reply.hasPrefix("+FULLRESYNC") else {
                log.warning("Failover target rejected psync request: \(reply)")
                replication.endFailover(returnsToPrimary: true)
                throw .refused(reply)
            }
            replication.endFailover(returnsToPrimary: false)
        }
        switch Resynchronization(reply) {
        case .partial(let newHistory, let catchUp, let branch):
            log.notice("Successful partial resynchronization with master.")
            handOver(connection, history: newHistory ?? history ?? "", at: offset, catchUp: catchUp, branch: branch)
        case .full(let newHistory, let start):
            log.notice("Full resync from master: \(newHistory):\(start)")
            replication.changeStatus(self) { $0.phase = .sync }
            let snapshot = try IncomingSnapshot(on: connection, self, configuration)
            try load(snapshot, configuration, continuesHistory: newHistory == history)
            handOver(connection, history: newHistory, at: start, isNew: true)
        case nil: throw .refused(reply)
        }
    }

    /// Runs `body` on the first worker when no long command is running, because such a command borrows the values of
    /// its keys.
    func whenAllValuesAreHere(
        _ body: @escaping @Sendable (Executor) -> Void = { _ in }
    ) throws(LinkError) {
        let isDone = Atomic<Bool>(false)
        while true {
            guard isCurrent else { throw .stopped }
            core.onFirstWorker { [self] executor in
                _ = executor.withAllValues {
                    // This node may have become a primary since the last check.
                    guard isCurrent else { return }
                    body(executor)
                    isDone.store(true, ordering: .releasing)
                }
            }
            if isDone.load(ordering: .acquiring) { return }
            usleep(1000)
        }
    }

    private func introduce(on connection: BlockingLink, _ configuration: Configuration) throws(LinkError) {
        // A full Apus takes PING for the command of an application, but has a spare place for REPLCONF.
        let greeting = isPrimaryFull.exchange(false, ordering: .relaxed) ? "+PONG" : try connection.ask(["PING"])
        guard greeting == "+PONG" || ErrorKind(greeting) == .noPassword || ErrorKind(greeting) == .noPermission else {
            isPrimaryFull.store(greeting.hasPrefix("-ERR max number of clients"), ordering: .relaxed)
            throw .refused(greeting)
        }
        if let authentication = configuration.authentication {
            let reply = try connection.ask(authentication)
            guard reply == "+OK" else { throw .abandoned("Unable to AUTH to MASTER: \(reply)") }
        }
        if let nodeID, let cluster = replication.cluster { try connection.requireNode(nodeID, at: address, cluster) }
        _ = try connection.ask(["REPLCONF", "listening-port", "\(configuration.replicaPort)"])
        if !configuration.replicaAnnouncedHost.isEmpty {
            _ = try connection.ask(["REPLCONF", "ip-address", configuration.replicaAnnouncedHost])
        }
        _ = try connection.ask(["REPLCONF", "capa", "eof", "capa", "psync2", "capa", "branch-offset"])
        // Valkey then sends the newest RDB version that this server reads. Redis refuses the option.
        if try connection.ask(["REPLCONF", "version", Product.snapshotReaderVersion]) != "+OK" {
            replication.storage.mayReplicateRedis.store(true, ordering: .relaxed)
        } else if replication.storage.mayReplicateRedis.load(ordering: .relaxed),
            try connection.ask(["REPLCONF", "redis-history", "yes"]) != "+OK"
        {
            // Apus 1.1.0 refuses this option. Its commands must keep their own meaning.
            replication.storage.mayReplicateRedis.store(false, ordering: .relaxed)
        }
        // With this node's id, the primary can ask this replica to take over its slots.
        if let id = core.conditions.current.slotMap?.ownID {
            _ = try connection.ask(["REPLCONF", "set-cluster-node-id", id.description])
            _ = try connection.ask(["REPLCONF", "primary-epoch", "\(replication.writeQuorum.shardEpoch)"])
            if let run = replication.cluster?.roster.withLock({ $0.ownRun }) {
                _ = try connection.ask(["REPLCONF", "node-run", "\(run.rawValue)"])
            }
        }
    }

    /// Lets the first worker continue with the connection.
    ///
    /// - Parameter isNew: whether this was a full resynchronization, not a partial one.
    private func handOver(
        _ connection: BlockingLink,
        history: String,
        at offset: Int64,
        isNew: Bool = false,
        catchUp: Int64 = 0,
        branch: Int64 = 0
    ) {
        isHandedOver.store(true, ordering: .sequentiallyConsistent)
        let (transport, received) = connection.link.release()
        let stream = PrimaryStream(
            link: self,
            transport: transport,
            received: received,
            history: history,
            offset: offset,
            isNew: isNew,
            catchUpOffset: catchUp,
            branchOffset: branch
        )
        core.post(.perform { [host = replication.host] in host.adopt(stream, $0) }, to: 0)
    }
}
