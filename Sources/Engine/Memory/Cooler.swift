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
    private lazy var turn = EvictionTurn(partitionCount: core.partitions.count)
    /// The most room since `exhausted` was last cleared for growth.
    private var greatestRoom = Int.min
    private var hasRoomOnDisk = false
    /// Whether every command must take the slow path.
    private var seesAllCommands = false
    /// The keys of the last commands, with `debug-cold-values`.
    private var usedKeys: [KeyName] = []

    private static let sliceMicroseconds: Int64 = 200
    private static let notableGrowth = 16 << 10
    /// The usual memory of a key whose value is on the disk.
    private static let tieredKeyBytes = 80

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
        if outcome.makesRoom, core.memory.roomBeforeCooling < 0, mayNeedMemory(work) {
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

    /// Even a command that removes elements makes its value hot.
    private func mayNeedMemory(_ work: WorkUnit) -> Bool {
        guard !work.flags.isDisjoint(with: [.write, .mayReplicate]) else { return false }
        return work.flags.contains(.denyoom) || work.contains { !$0.keys.isEmpty && $0.readsValues($1) }
    }

    /// Begins the reads for the requests behind one that waits for the disk, so that a pipeline waits once.
    func readAhead(_ input: Bytes, for session: Session) { fetcher?.readAhead(input, for: session) }

    /// Called before partitions are unlocked.
    @inline(never)
    func refreeze() {
        let call = executor.call
        var roomLeft: Int?
        call.hold.set.forEach { partition in
            call.hold.withKeyspace(ofSlot: partition) { keyspace in
                guard keyspace.hasThawedValues else { return }
                var room = roomLeft ?? roomForPromotions
                keyspace.refreeze(room: &room)
                roomLeft = room
            }
        }
        guard !usedKeys.isEmpty, let store else { return }
        for name in exchange(&usedKeys, with: []) {
            name.bytes.withBytes { bytes in
                let key = core.partitions.key(bytes, in: name.database)
                if call.hold.covers(slot: key.slot) {
                    call.keyspace(of: key).freezer.freeze(key, in: name.database, into: store)
                }
            }
        }
    }

    private var roomForPromotions: Int {
        guard !executor.settings.cold.freezesAtOnce else { return -1 }
        // A value that cannot become cold again must leave a wide margin, or the next buffer would evict keys.
        let isForGood = store?.packs != true && store?.hasRoomOnDisk != true
        return core.memory.roomBeforeCooling
            - (isForGood ? (core.memory.coolingLimit ?? 0) / 4 : core.memory.coolingReserve / 2)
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
        // New values may have arrived in any partition.
        greatestRoom = max(greatestRoom, core.memory.roomBeforeCooling)
        if greatestRoom - core.memory.roomBeforeCooling > Self.notableGrowth {
            (exhausted, greatestRoom) = (.none, .min)
        }
        guard !executor.isStalled else { return note(exhausted == core.partitions.all ? .exhausted : .waiting) }
        let deadline = core.ticks.now() &+ core.ticks.ticks(microseconds: Self.sliceMicroseconds)
        var busy = PartitionSet.none
        repeat {
            let nextPartition = turn.nextPartition(preferring: nil)
            var progress: Freezer.Progress?
            _ = executor.tryWithPartitions(.only(nextPartition)) {
                let keyspace = executor.call.keyspace(ofSlot: nextPartition)
                progress = keyspace.freezer.relieve(into: store)
                guard executor.placement != .spread else { return }
                turn.note(keyCount: progress == .working ? keyspace.totalCount : 0, in: nextPartition)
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

    /// Whether it is neither the space on the disk nor the memory of these keys that is short.
    var sparesTieredKeys: Bool {
        guard let store, hasRoomOnDisk || store.tierFailure != nil else { return false }
        return store.tiered.valueCount * Self.tieredKeyBytes < core.memory.roomWithoutKeys / 2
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
