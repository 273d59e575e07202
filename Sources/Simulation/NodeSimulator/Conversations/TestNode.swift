// The engine of a node, without real threads and sockets. The test advances the clock, delivers the workers' messages,
// and runs the background work for which a real node would start threads.

internal import ApusArrays
internal import ApusCluster
package import ApusColdValues
public import ApusCommands
public import ApusConfiguration
public import ApusEngine
internal import ApusJSON
public import ApusKeyspace
internal import ApusProtocol
internal import ApusTransactions
internal import ApusVectorSets
internal import Synchronization

/// Each reading advances this counter by a microsecond, so time limits end at the same point when a seed is repeated.
private let tickCounter = Atomic<UInt64>(0)
/// Only the difference between the runs of nodes matters, so it need not follow from a seed.
private let runCounter = Atomic<UInt64>(0)

/// A node with a simulated clock and seeded random numbers, so that tests can be repeated.
public final class TestNode {
    public let core: Core
    public let executors: [Executor]
    private let hosts: [Host]
    private var sessionCount: Int64 = 0
    private var coldStorage: ColdStorage?

    private final class Host: ExecutorHost {
        var unixMicroseconds: Int64 = 1_000_000_000
        var bootMilliseconds: Int64 { unixMicroseconds / 1000 }
        var monotonicNanoseconds: Int64 { unixMicroseconds * 1000 }
        /// Replies to suspended commands, by session.
        var lateReplies: [Int64: [UInt8]] = [:]
        /// The bodies of threads that have not run yet.
        var threads: [@Sendable () -> Void] = []

        func resume(_ session: Session, with reply: ReplyBuffer?) {
            if let reply { lateReplies[session.id, default: []].append(reply.unsent) }
        }
        /// Push messages, such as those of Pub/Sub, by session id.
        var pushed: [Int64: [UInt8]] = [:]

        func push(_ frame: PushedFrame, to session: Session) {
            pushed[session.id, default: []] += frame.bytes(version: session.version)
        }
        /// The sessions of the worker, by number.
        var sessions: [Int64: Session] = [:]

        func session(_ id: Int64) -> Session? { sessions[id] }
        func publishOnBus(_ publication: Publication, sharded: Bool) {}
        func startThread(_ body: @escaping @Sendable () -> Void) { threads.append(body) }
        func log(_ text: String, isWarning: Bool) {}
        func noteRefusedConnection() {}
        func logForScript(_ text: String, level: Int) {}

        var whileStalled: () -> Void = {}

        var watchDurability: (() -> () -> Bool?)?
        /// The offset of a commit is the index of its test.
        private var durabilities: [() -> Bool?] = []

        var openCommitPoint: CommitPoint? {
            guard let durability = watchDurability?(), durability() != true else { return nil }
            durabilities.append(durability)
            let deadline = steadyMilliseconds + Int64(Configuration().replicaWriteQuorumMilliseconds)
            return CommitPoint(logOffset: Int64(durabilities.count - 1), fileOffset: 0, deadline: deadline)
        }

        func safety(of point: CommitPoint) -> CommitSafety {
            durabilities[Int(point.logOffset)]().map { $0 ? .safe : .lost } ?? .open
        }

        func willFlush(_ database: Int) {}
        func willFlushAll() {}
        func didFlushAll() {}
        func serveWhileStalled(includingClients: Bool, sleeps: Bool) { whileStalled() }
    }

    /// - Parameter others: additional commands that the engine does not have.
    public convenience init(workers: Int = 1, cluster: Bool = false, seed: UInt64 = 4711, others: [Command] = []) {
        self.init(Self.table(adding: others), workers: workers, cluster: cluster, seed: seed)
    }

    /// - Parameter features: those beyond arrays, vector sets and JSON.
    public convenience init(features: [Feature], workers: Int = 1) {
        self.init(Self.table(adding: [], features: features), workers: workers, cluster: false, seed: 4711)
    }

    /// Making a table takes longer than most tests, so nodes with the same commands share one.
    private static let tables = Mutex<[[ObjectIdentifier]: CommandTable]>([:])

    static func table(adding others: [Command] = [], features: [Feature] = []) -> CommandTable {
        tables.withLock { tables in
            let key = (others + features.flatMap(\.commands)).map(ObjectIdentifier.init)
            let table = tables[key] ?? makeTable(adding: others, features: features)
            tables[key] = table
            return table
        }
    }

    private static func makeTable(adding others: [Command], features: [Feature]) -> CommandTable {
        CommandTable(
            families: [
                StringCommands.all, BitmapCommands.all, ListCommands.all, SetCommands.all, SortedSetCommands.all,
                HashCommands.all, GeoCommands.all, HyperLogLogCommands.all, StreamCommands.all, KeyCommands.all,
                SortCommands.all, TransactionCommands.all, PubSubCommands.all, others,
            ],
            features: [.arrays, .vectorSets, .json] + features
        )
    }

    init(_ table: CommandTable, workers: Int, cluster: Bool, seed: UInt64) {
        core = Core(
            table: table,
            ticks: Ticks(perMicrosecond: 1000) { tickCounter.add(1000, ordering: .relaxed).newValue },
            databaseCount: 2,
            isClusterEnabled: cluster,
            seed: seed,
            runSeed: runCounter.add(1, ordering: .relaxed).newValue << 32,
            keyGuards: [TransactionTable.self],
            wakeups: (0..<workers).map { _ in {} }
        )
        let settings = ExecutionSettings(Configuration(), core.ticks)
        executors = (0..<workers).map { [core] in Executor(core: core, index: $0, settings: settings) }
        hosts = executors.map { _ in Host() }
        for (executor, host) in zip(executors, hosts) {
            executor.connect(to: host)
            executor.setTime(steady: host.steadyMilliseconds, unix: host.unixMicroseconds / 1000)
        }
    }

    /// Changes the configuration of all workers and keyspaces. Settings that `change` does not mention get their
    /// defaults.
    public func configure(_ change: (inout Configuration) -> Void) {
        var configuration = Configuration()
        change(&configuration)
        for executor in executors { executor.settings = ExecutionSettings(configuration, core.ticks) }
        core.memory.setLimit(configuration.maxMemory)
        if let coldStorage {
            coldStorage.adopt(configuration.cold, memoryLimit: configuration.maxMemory)
            for executor in executors { executor.cooler.adopt(coldStorage) }
        }
        core.memory.queries.setLimit(configuration.queryMemoryLimit, maxMemory: configuration.maxMemory)
        executors[0].withPartitions(core.partitions.all) {
            for keyspace in executors[0].call.keyspaces { keyspace.apply(configuration) }
            executors[0].keyEvents.setKeyEvents(configuration.keyspaceEvents)
            executors[0].limitDidChange()
        }
    }

    /// Lets values become cold from the next `configure` on. The test runs the work of the tier's threads.
    package func allowColdValues(on disk: SimulatedDisk?) -> ColdStorage {
        let storage = ColdStorage(
            disk: disk,
            warn: { _ in },
            endNode: { preconditionFailure($0) },
            runInBackground: { $0() }
        )
        coldStorage = storage
        return storage
    }

    // MARK: Time and messages

    /// The time of all workers in Unix milliseconds.
    public var now: Int64 { executors[0].now }

    /// Advances the time of all workers.
    public func advance(milliseconds: Int64) {
        for (executor, host) in zip(executors, hosts) {
            host.unixMicroseconds += milliseconds * 1000
            executor.setTime(steady: host.steadyMilliseconds, unix: host.unixMicroseconds / 1000)
            executor.handleDueWaits()
        }
        deliver()
    }

    /// Delivers messages to the workers until none is left.
    public func deliver() {
        var isDone = false
        while !isDone {
            isDone = true
            for executor in executors {
                var mail: [Message] = []
                core.inboxes[executor.index].takeAll(swapping: &mail)
                for message in mail {
                    isDone = false
                    executor.handle(message)
                }
            }
        }
    }

    // MARK: Threads

    /// The number of threads that have not run yet.
    public var threadCount: Int { hosts.reduce(0) { $0 + $1.threads.count } }

    /// Runs all threads that workers have started, and delivers their messages.
    public func runThreads() {
        while threadCount > 0 { runThread() }
    }

    /// Runs the oldest thread of the first worker that has started one, and delivers its messages.
    public func runThread() {
        guard let host = hosts.first(where: { !$0.threads.isEmpty }) else { return }
        host.threads.removeFirst()()
        deliver()
    }

    /// Sets a function that is called repeatedly while a slow script blocks a worker.
    public func whileStalled(_ body: @escaping () -> Void) { for host in hosts { host.whileStalled = body } }

    /// Makes the commits of a node with one worker wait, as `SimulatedNetwork.durability` describes.
    func watchDurability(by watch: @escaping () -> () -> Bool?) {
        precondition(hosts.count == 1)
        hosts[0].watchDurability = watch
    }

    // MARK: Clients

    public func client(on worker: Int = 0) -> TestClient { TestClient(self, session(on: worker)) }

    public func session(on worker: Int) -> Session {
        sessionCount += 1
        let session = Session(id: sessionCount, worker: worker, now: executors[worker].now)
        hosts[worker].sessions[session.id] = session
        return session
    }

    /// Returns the replies to suspended commands of `session` since the last call.
    public func takeLateReply(of session: Session) -> [UInt8]? {
        hosts[session.worker].lateReplies.removeValue(forKey: session.id)
    }

    /// Returns the push messages that `session` has received since the last call.
    public func takePushes(of session: Session) -> [UInt8]? {
        hosts[session.worker].pushed.removeValue(forKey: session.id)
    }

    // MARK: Keys

    /// Returns a key in another partition than the keys of `slot`.
    public func otherKey(than slot: Int) -> String {
        let partitions = core.partitions
        return (0...).lazy.map { "other\($0)" }.first {
            partitions.partition(ofSlot: partitions.key(of: $0).slot) != partitions.partition(ofSlot: slot)
        }!
    }

    /// Stops the process if a keyspace violates its invariants.
    public func checkInvariants() {
        for keyspace in core.partitions.take(core.partitions.all, at: 0).all { keyspace.checkInvariants() }
    }
}

extension Partitions {
    /// Returns a key with the hash and the slot of `text`. Do not read its bytes, because they point to freed memory.
    public func key(of text: String) -> Key { Array(text.utf8).withBytes { key($0, in: 0) } }
}
