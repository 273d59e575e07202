// Decides when values become cold: in maintenance after an idle time, and at once when memory is short.
//
// It keeps a reserve below `maxmemory`, also on replicas and while data are loaded. If it falls behind, writers wait.
// The `Evictor` acts only after it has nothing left to do.

internal import ApusCommands
internal import ApusConfiguration
public import ApusKeyspace
internal import ApusProtocol

/// Thread: the worker's.
public final class Cooler {
    public enum Outcome {
        case enough
        /// More can be done at once.
        case working
        /// More can be done when the disk, a dictionary or a partition is ready.
        case waiting
        case exhausted

        public var makesRoom: Bool { self == .working || self == .waiting }
    }

    @safe private unowned(unsafe) let executor: Executor
    private let core: Core
    private var store: (any ColdStore)?
    private var fetcher: Fetcher?
    private var outcome = Outcome.enough
    private var exhausted = PartitionSet.none
    private var nextPartition = 0
    private var hasRoomOnDisk = false
    /// Whether every command must take the slow path.
    private var seesAllCommands = false
    /// The keys of the last commands, with `debug-cold-values`.
    private var usedKeys: [KeyName] = []

    private static let sliceMicroseconds: Int64 = 200

    init(_ executor: Executor) { (self.executor, core) = (executor, executor.core) }

    /// Must be called after the executor's settings have changed, if the node may have cold values.
    public func adopt(_ store: any ColdStore) {
        self.store = store
        if store.hasTier, fetcher == nil { fetcher = Fetcher(executor) }
        executor.settings.allowColdValues()
        exhausted = .none
        note(.enough)
        publishRoom()
    }

    // MARK: Commands

    /// Whether a command needs a `verdict`. Its partitions must be locked.
    @inline(never)
    func concerns(_ command: Command, _ firstKey: KeyBatch.Index, _ call: Call) -> Bool {
        guard !seesAllCommands, fetcher != nil else { return seesAllCommands }
        guard command.keyRange.isSingle, let key = call.preparedKeys[firstKey] else { return true }
        return call.hold.withKeyspace(ofSlot: key.slot) { $0.storedEntry(of: key, in: call.database)?.isCold == true }
    }

    func verdict(on work: WorkUnit) -> Verdict {
        if outcome.makesRoom, core.memory.roomBeforeCooling < 0, !work.flags.isDisjoint(with: [.denyoom, .runsScript]) {
            return .postpone(.busy)
        }
        guard executor.settings.cold.freezesAtOnce else { return fetcher?.verdict(on: work) ?? .run }
        refreeze()
        let verdict = fetcher?.verdict(on: work) ?? .run
        work.forEachKey(selected: executor.call.database, of: core.partitions, onlyValues: false) {
            usedKeys.append(KeyName($0.bytes.array, in: $1))
        }
        return verdict
    }

    /// Begins the reads for the requests behind one that waits for the disk, so that a pipeline waits once.
    func readAhead(_ input: Bytes, for session: Session) { fetcher?.readAhead(input, for: session) }

    /// Called before partitions are unlocked.
    @inline(never)
    func refreeze() {
        let call = executor.call
        call.hold.set.forEach { partition in
            call.hold.withKeyspace(ofSlot: partition) { $0.refreeze(mayPromote: mayPromote) }
        }
        guard !usedKeys.isEmpty, let store else { return }
        for name in exchange(&usedKeys, with: []) {
            name.bytes.withBytes { bytes in
                let key = core.partitions.key(bytes)
                if call.hold.covers(slot: key.slot) {
                    call.keyspace(of: key).freezer.freeze(key, in: name.database, into: store)
                }
            }
        }
    }

    private var mayPromote: Bool {
        !executor.settings.cold.freezesAtOnce && core.memory.roomBeforeCooling > core.memory.coolingReserve / 2
    }

    /// No partition may be locked.
    func runDidEnd(of session: Session?) {
        if let session { fetcher?.runDidEnd(of: session) }
        // A full cache searches only before it evicts.
        if outcome != .exhausted || executor.isReplaying { makeRoom() }
    }

    // MARK: Making room

    /// Makes values cold for a short time, if memory is short. No partition may be locked.
    @discardableResult
    public func makeRoom() -> Outcome {
        guard let store, core.memory.roomBeforeCooling < core.memory.coolingReserve else { return note(.enough) }
        if exchange(&hasRoomOnDisk, with: store.hasRoomOnDisk) != hasRoomOnDisk { exhausted = .none }
        guard store.packs || hasRoomOnDisk else { return note(.exhausted) }
        guard !executor.isStalled else { return note(exhausted == core.partitions.all ? .exhausted : .waiting) }
        let deadline = core.ticks.now() &+ core.ticks.ticks(microseconds: Self.sliceMicroseconds)
        var busy = PartitionSet.none
        repeat {
            nextPartition = (nextPartition + 1) % core.partitions.count
            var progress: Freezer.Progress?
            _ = executor.tryWithPartitions(.only(nextPartition)) {
                progress = executor.call.keyspace(ofSlot: nextPartition).freezer.relieve(into: store)
            }
            switch progress {
            case nil: busy.insert(nextPartition)
            case .working: exhausted.remove(nextPartition)
            case .exhausted: exhausted.insert(nextPartition)
            case .waiting: return note(.waiting)
            }
            if exhausted == core.partitions.all { return note(.exhausted) }
            if exhausted.union(busy) == core.partitions.all { return note(.waiting) }
            if core.memory.roomBeforeCooling >= core.memory.coolingReserve { return note(.enough) }
        } while core.ticks.now() < deadline
        return note(.working)
    }

    @discardableResult
    private func note(_ new: Outcome) -> Outcome {
        if exchange(&outcome, with: new) != new, new == .exhausted { core.memory.coldRoom = 0 }
        seesAllCommands = new.makesRoom && core.memory.roomBeforeCooling < 0 || executor.settings.cold.freezesAtOnce
        return new
    }

    // MARK: Maintenance

    /// Does a step on a locked partition. Returns whether more can be done at once.
    func maintain(_ keyspace: Keyspace) -> Bool {
        guard let store else { return false }
        if core.memory.roomBeforeCooling > 2 * core.memory.coolingReserve {
            keyspace.freezer.pressureDidEnd()
            exhausted = .none
        }
        return store.packs && keyspace.freezer.packIdleValues(after: executor.settings.cold.idleSeconds, into: store)
    }

    public func tick() {
        fetcher?.removeStaleWaits()
        makeRoom()
        publishRoom()
    }

    private func publishRoom() {
        core.memory.coldOverhead = store?.overheadBytes ?? 0
        guard let store, let limit = core.memory.coolingLimit, outcome != .exhausted else {
            return core.memory.coldRoom = 0
        }
        // The estimate may be too low. The node is full only when no value can become colder.
        core.memory.coldRoom = max(
            store.room(withMemoryLimit: limit),
            store.packs || store.hasTier ? core.memory.coolingReserve : 0
        )
    }
}
