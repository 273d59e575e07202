// The data of one simulated process: an engine that runs the commands of clients, and the log of its changes, which
// replicas copy.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusSystem
internal import ApusTransactions

/// A list that clients append to.
struct ListKey: Equatable {
    let name: String
    let slot: Int

    init(_ name: String) { (self.name, slot) = (name, Array(name.utf8).withBytes { hashSlot(of: $0) }) }
}

/// An engine that carries out the effects of the cluster's state machine, as `ClusterThread` does. Not thread-safe.
final class DataNode {
    struct Change {
        enum Content {
            case command([UInt8])
            /// The words of CLUSTER SYNCSLOTS with which a primary tells its replicas of an import.
            case importBegins(ListKey), importEnds(ListKey)
        }

        let content: Content
        /// The replication ID of the node that has made the change.
        let history: UInt64
        /// The hash of the log up to and including this change. Equal hashes mean that two logs are equal up to this
        /// change.
        let hash: UInt64
        /// By the `LogicalClock`.
        let time: Int64
    }

    /// Keeps the changes of an engine. It does not refer to the engine, which would then never be freed.
    private final class Recorder: ChangeRecorder, @unchecked Sendable {
        var log: [Change] = []
        var history: UInt64 = 0
        var isFollowing = false
        let clock = LogicalClock(unixMicroseconds: 0, at: 0)
        var nanoseconds: Int64 = 0
        var readingWorkers: UInt64 { 0 }

        func record(_ effects: Effects) {
            guard !isFollowing else { return }
            var commands: [UInt8] = []
            effects.forEach { _, command in commands.append(command) }
            append(.command(effects.areAtomic ? "MULTI\r\n".utf8 + commands + "EXEC\r\n".utf8 : commands))
        }

        func append(_ content: Change.Content) {
            // Only one node makes changes under a replication ID, so the ID identifies them.
            let hash = ((log.last?.hash ?? 14_695_981_039_346_656_037) ^ history) &* 1_099_511_628_211 &+ 1
            log.append(Change(content: content, history: history, hash: hash, time: clock.time(at: nanoseconds)))
        }
    }

    private static let table = TestNode.table(adding: SessionCommands.all + ScriptCommands.all)

    let engine = TestNode(table, workers: 1, cluster: true, seed: 1)
    private let recorder = Recorder()
    private let keys: [ListKey]
    private var client: TestClient
    /// The keys whose import has begun in the log, and has not ended.
    private(set) var imports: [ListKey] = []

    /// - Parameter log: the changes that the process finds on its disk, or copies from its primary.
    init(keys: [ListKey], history: UInt64, log: [Change] = []) {
        self.keys = keys
        client = engine.client()
        recorder.history = history
        engine.executors[0].setRecorder(recorder)
        for change in log { apply(change) }
    }

    var log: [Change] { recorder.log }
    var hasLeaseEnded: Bool { engine.executors[0].hasLeaseEnded }

    /// The replication ID.
    var history: UInt64 {
        get { recorder.history }
        set { recorder.history = newValue }
    }

    /// Sets the clock of the engine.
    func advance(to time: Instant) {
        engine.advance(milliseconds: time.milliseconds - engine.now)
        recorder.nanoseconds = engine.executors[0].host.monotonicNanoseconds
        observe(log.last?.time ?? 0)
    }

    var clock: LogicalClock { recorder.clock }
    var logicalTime: Int64 { clock.exactTime(at: recorder.nanoseconds) }
    func observe(_ time: Int64) { clock.observe(time, at: recorder.nanoseconds) }

    // MARK: Commands

    /// Runs a client's command whose reply is an integer. Returns false if it is refused, or would have to wait.
    func accepts(_ command: String) -> Bool {
        let reply = Array((command + "\r\n").utf8).withBytes { client.send($0) }
        dropWaitingCommand()
        return reply.first == UInt8(ascii: ":")
    }

    /// The keys for which this node would run a client's write now.
    var writableKeys: [ListKey] {
        let conditions = engine.core.conditions.current
        guard let map = conditions.slotMap, !conditions.isReplica, !hasLeaseEnded,
            !conditions.pauses.values.contains(where: { $0.end > engine.now })
        else { return [] }
        return keys.filter { map.servesHere($0.slot) }
    }

    /// Replaces the client if its command has not run yet. Returns whether a command was dropped.
    @discardableResult private func dropWaitingCommand() -> Bool {
        guard !client.session.input.isEmpty else { return false }
        client.leave()
        client = engine.client()
        return true
    }

    /// The elements of a list, whichever node owns its slot.
    func list(_ key: ListKey) -> [Int] {
        runUnchecked("LRANGE \(key.name) 0 -1").split(separator: " ").dropFirst().compactMap { Int($0) }
    }

    func has(_ key: ListKey) -> Bool { runUnchecked("EXISTS \(key.name)").contains("1") }

    /// Runs a command without the checks that apply to clients. Its changes are recorded.
    @discardableResult private func runUnchecked(_ command: String) -> String {
        withoutPauses {
            engine.executors[0].origin = .primary
            defer { engine.executors[0].origin = .client }
            return client.say(command)
        }
    }

    private func withoutPauses<Result>(_ body: () -> Result) -> Result {
        let pauses = engine.core.conditions.current.pauses
        guard !pauses.isEmpty else { return body() }
        engine.core.conditions.change { $0.pauses = [:] }
        defer { engine.core.conditions.change { $0.pauses = pauses } }
        return body()
    }

    // MARK: Transactions

    var transactions: TransactionTable { engine.core.transactions }

    /// Commits the intents that have a decision, as an extraction from the archive does.
    func complete(by records: [Record]) {
        for case .intent(let intent) in transactions.records {
            transactions.release(intent.id, at: engine.now)
            for case .decision(let decision) in records where decision.id == intent.id {
                precondition(ShardAccess(engine.executors[0]).complete(intent, by: decision, as: client.session))
            }
        }
    }

    // MARK: Replication

    /// Runs a command of the primary. Returns false if it would have to wait.
    @discardableResult func apply(_ change: Change) -> Bool {
        if case .command(let command) = change.content {
            (recorder.isFollowing, engine.executors[0].origin) = (true, .primary)
            defer { (recorder.isFollowing, engine.executors[0].origin) = (false, .client) }
            let reply = command.withBytes { client.send($0) }
            precondition(reply.first != UInt8(ascii: "-"), "a replica refuses a change: \(reply.withBytes { $0.text })")
            guard !dropWaitingCommand() else { return false }
        }
        track(change.content)
        recorder.log.append(change)
        return true
    }

    /// Whether `other` is a prefix of this node's log.
    func continues(_ other: [Change]) -> Bool {
        guard let last = other.last else { return true }
        return log.count >= other.count && log[other.count - 1].hash == last.hash
    }

    // MARK: Migrations

    /// Pauses writes for a migration, or ends the pause.
    func setPause(_ isOn: Bool, for migration: NodeID) {
        engine.core.conditions.change { $0.pauses[.migration(migration)] = isOn ? Pause(mode: .write, end: .max) : nil }
    }

    func beginImport(of key: ListKey, _ elements: [Int]) {
        record(.importBegins(key))
        runUnchecked("DEL \(key.name)")
        guard !elements.isEmpty else { return }
        runUnchecked("RPUSH \(key.name) \(elements.map { "\($0)" }.joined(separator: " "))")
    }

    /// Ends an import, and deletes the key unless this shard owns its slot.
    func endImport(of key: ListKey) {
        drop(SlotSet([key.slot]))
        if !engine.core.conditions.current.isReplica { record(.importEnds(key)) }
    }

    private func record(_ content: Change.Content) {
        track(content)
        recorder.append(content)
    }

    private func track(_ content: Change.Content) {
        switch content {
        case .command: break
        case .importBegins(let key): imports.append(key)
        case .importEnds(let key): imports.removeAll { $0 == key }
        }
    }

    // MARK: The cluster's decisions

    /// Carries out an effect that changes the conditions of commands.
    func adopt(_ effect: ClusterEffect, of state: ClusterState) {
        let conditions = engine.core.conditions
        switch effect {
        case .publishSlotMap:
            let map = state.slotMap
            if let previous = conditions.current.slotMap { transactions.carryLocks(from: previous, to: map) }
            conditions.change { $0.slotMap = map }
        case .renewLease(let end): conditions.leaseEnd = end?.milliseconds ?? .max
        case .becomeReplica: conditions.change { ($0.isReplica, $0.isReadOnly) = (true, true) }
        case .startPromotion: conditions.change { ($0.isReplica, $0.isReadOnly) = (false, false) }
        case .pauseWrites(let end):
            conditions.change { $0.pauses[.failover] = Pause(mode: .write, end: end.milliseconds) }
        case .resumeWrites: conditions.change { $0.pauses[.failover] = nil }
        default: break
        }
    }

    /// Carries out an effect that changes data. The slot map must be current.
    func changeData(for effect: ClusterEffect) {
        switch effect {
        case .startPromotion: imports.forEach(endImport)
        case .dropKeys(let slots): drop(slots)
        case .dropAllKeys: drop(SlotSet(0..<slotCount))
        case .importDidEnd(let transfer, _): keys.filter { transfer.slots.contains($0.slot) }.forEach(endImport)
        default: break
        }
    }

    private func drop(_ slots: SlotSet) {
        let map = engine.core.conditions.current.slotMap
        for key in keys where slots.contains(key.slot) && map?.holds(key.slot) != true {
            runUnchecked("DEL \(key.name)")
        }
    }
}
