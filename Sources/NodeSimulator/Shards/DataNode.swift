// The data of one simulated process: an engine that runs the commands of clients, and the log of its changes, which
// replicas copy.

internal import Cluster
internal import Commands
internal import Engine
internal import Keyspace
internal import Protocol

/// An engine that carries out the effects of the cluster's state machine, as `ClusterThread` does. Not thread-safe.
final class DataNode {
    struct Change {
        let command: [UInt8]
        /// The hash of the log up to and including this change. Equal hashes mean that two logs are equal up to this
        /// change.
        let hash: UInt64
    }

    /// Keeps the changes of an engine. It does not refer to the engine, which would then never be freed.
    private final class Recorder: ChangeRecorder, @unchecked Sendable {
        var log: [Change] = []
        var isFollowing = false
        var readingWorkers: UInt64 { 0 }

        func record(_ effects: Effects) {
            guard !isFollowing else { return }
            effects.forEach { _, command in append(command.array) }
        }

        private func append(_ command: [UInt8]) {
            var hash = log.last?.hash ?? 14_695_981_039_346_656_037
            for byte in command { hash = (hash ^ UInt64(byte)) &* 1_099_511_628_211 }
            log.append(Change(command: command, hash: hash))
        }
    }

    private static let table = TestNode.table()

    private let engine = TestNode(table, workers: 1, cluster: true, seed: 1)
    private let recorder = Recorder()
    private var client: TestClient

    /// - Parameter log: the changes that the process finds on its disk, or copies from its primary.
    init(log: [Change] = []) {
        client = engine.client()
        engine.executors[0].setRecorder(recorder)
        for change in log { apply(change) }
    }

    var log: [Change] { recorder.log }
    var hasLeaseEnded: Bool { engine.executors[0].hasLeaseEnded }

    /// Sets the clock of the engine.
    func advance(to time: Instant) { engine.advance(milliseconds: time.milliseconds - engine.now) }

    // MARK: Commands

    /// Runs a client's command whose reply is an integer. Returns false if it is refused, or would have to wait.
    func accepts(_ command: String) -> Bool {
        let reply = Array((command + "\r\n").utf8).withBytes { client.send($0) }
        dropWaitingCommand()
        return reply.first == UInt8(ascii: ":")
    }

    /// Replaces the client if its command has not run yet. Returns whether a command was dropped.
    @discardableResult private func dropWaitingCommand() -> Bool {
        guard !client.session.input.isEmpty else { return false }
        client.leave()
        client = engine.client()
        return true
    }

    /// Returns the reply to LRANGE for the whole list. Also works on a replica.
    func list(_ key: String) -> String {
        let reader = engine.client()
        reader.session.isReadOnly = true
        return reader.say("LRANGE \(key) 0 -1")
    }

    // MARK: Replication

    /// Runs a command of the primary. Returns false if it would have to wait.
    @discardableResult func apply(_ change: Change) -> Bool {
        (recorder.isFollowing, engine.executors[0].isFollowing) = (true, true)
        defer { (recorder.isFollowing, engine.executors[0].isFollowing) = (false, false) }
        let reply = change.command.withBytes { client.send($0) }
        precondition(reply.first != UInt8(ascii: "-"), "a replica refuses a change: \(reply.withBytes { $0.text })")
        guard !dropWaitingCommand() else { return false }
        recorder.log.append(change)
        return true
    }

    /// Whether `other` is a prefix of this node's log.
    func continues(_ other: [Change]) -> Bool {
        guard let last = other.last else { return true }
        return log.count >= other.count && log[other.count - 1].hash == last.hash
    }

    // MARK: The cluster's decisions

    func carryOut(_ effect: ClusterEffect, of state: ClusterState) {
        let conditions = engine.core.conditions
        switch effect {
        case .publishSlotMap: conditions.change { [map = state.slotMap] in $0.slotMap = map }
        case .renewLease(let end): conditions.leaseEnd = end?.milliseconds ?? .max
        case .becomeReplica: conditions.change { ($0.isReplica, $0.isReadOnly) = (true, true) }
        case .startPromotion: conditions.change { ($0.isReplica, $0.isReadOnly) = (false, false) }
        case .pauseWrites(let end):
            conditions.change { $0.pauses[.failover] = Pause(mode: .write, end: end.milliseconds) }
        case .resumeWrites: conditions.change { $0.pauses[.failover] = nil }
        case .dropKeys(let slots): drop(slots, state.slotMap)
        default: break
        }
    }

    private func drop(_ slots: SlotSet, _ map: SlotMap) {
        for slot in slots where !map.holds(slot) {
            engine.executors[0].withPartitions(.only(engine.core.partitions.partition(ofSlot: slot))) {
                _ = engine.executors[0].flush(slot: slot, lazily: false)
            }
        }
    }
}
