// A command that would block its worker for more than about a millisecond. It runs on a thread of its own, which
// borrows the values of its keys.

public import ApusCommands
public import ApusKeyspace
public import ApusPersistence
internal import ApusProtocol
internal import Synchronization

/// The command, and the partition in which it works. No other thread uses that partition, so nothing is locked.
///
/// Thread: the client's worker until `run` is called and after it has ended.
public final class LongCommand: CallHost, LongWork, @unchecked Sendable {
    let session: Session
    let command: Command
    private let owned: OwnedArguments
    let database: Int
    /// The command's keys, each once. Their bytes are in `owned`.
    let keys: [Key]
    /// The keys that existed at the beginning.
    private(set) var lentKeys: Set<[UInt8]> = []
    /// The changes and events, which are reported after `giveBack`. None refers to temporary bytes, because the call
    /// reports no details.
    private(set) var changes: [(kind: KeyChange.Kind, key: Key)] = []
    /// The duration of `run`, in ticks of the processor's counter.
    private(set) var ticks: UInt64 = 0
    /// The call that runs the command. It has the reply and the effects.
    let call: Call
    let workspace: Partitions
    private var snapshot: Snapshot?
    /// Whether the command reads copies of boxed values, so that other commands can use its keys meanwhile.
    private var readsCopies = false

    public let isClusterEnabled: Bool
    public let longestString: Int
    public let payloadVersion: RDBVersion
    public let queryMemory: QueryMemory?
    public var mayWait: Bool { false }
    public var mayLeaveWorker: Bool { false }

    /// - Parameter original: the call whose body has found that the command takes long.
    init(_ original: Call, _ session: Session, in workspace: Partitions, outputLimit: Int) {
        self.session = session
        self.workspace = workspace
        (command, database) = (original.command, original.database)
        (isClusterEnabled, longestString) = (original.isClusterEnabled, original.longestString)
        payloadVersion = original.host.payloadVersion
        queryMemory = original.host.queryMemory
        let owned = OwnedArguments(copying: original.arguments)
        self.owned = owned
        var keys: [Key] = []
        var known: Set<[UInt8]> = []
        command.forEachKey(in: owned.arguments) { index in
            let bytes = owned.arguments[index]
            if known.insert(bytes.array).inserted { keys.append(original.key(of: bytes)) }
        }
        self.keys = keys

        call = Call(partitions: workspace, reply: ReplyBuffer(), idle: command)
        call.hold = workspace.take(workspace.all, at: original.now)
        (call.now, call.database, call.notesAccess) = (original.now, database, original.notesAccess)
        (call.reply.version, call.reply.limit) = (session.version, outputLimit)
        call.reply.writesAllDigits = original.reply.writesAllDigits
        // All changes are noted here, and reported after `giveBack`.
        (call.isObserved, call.effects) = (true, Effects(substitutes: original.executor.core.table.substitutes))
        call.connect(to: self)
    }

    var arguments: Arguments { owned.arguments }

    /// The keys for which other commands must wait.
    var keysInTransit: [Key] { readsCopies ? [] : keys }

    /// Takes the values of the command's keys. Their partitions must be locked.
    ///
    /// - Parameter snapshot: the running snapshot, which may need the values.
    func borrow(from original: Call, during snapshot: Snapshot?) {
        // A tracking client must get its reply before the news that the key has changed.
        readsCopies =
            command.flags.contains(.readonly) && session.tracking == nil
            && keys.allSatisfy { original.keyspace(of: $0).lookUp($0, in: database, touching: false)?.type == .boxed }
        guard !readsCopies else {
            call.keyspace.adoptSettings(of: original.keyspace)
            for key in keys { original.keyspace(of: key).share(key, in: database, with: call.keyspace) }
            return
        }
        self.snapshot = snapshot
        if let snapshot {
            for key in keys { original.keyspace(of: key).preserve(key, in: database, for: snapshot) }
        }
        // All must agree on which keys have expired, because the workspace does not record removals.
        let now = original.keyspaces.map(\.now).max() ?? original.now
        for keyspace in original.keyspaces { keyspace.now = now }
        call.keyspace.adoptSettings(of: original.keyspace)
        for key in keys where original.keyspace(of: key).lend(key, in: database, to: call.keyspace) {
            lentKeys.insert(key.bytes.array)
        }
    }

    /// Runs the command. Thread: any, but only one.
    func run(timedBy counter: Ticks) {
        let start = counter.now()
        if let snapshot {
            for key in keys { snapshot.advance(call.keyspace.gradualCopy(of: key, in: database), in: call.keyspace) }
        }
        call.run(command, arguments)
        call.concludeEffects()
        ticks = counter.now().since(start)
        // A copy may be the last owner of its memory by now, and freeing that takes long.
        for key in keys where readsCopies { call.keyspace.remove(key, in: database, lazily: false) }
    }

    /// Moves the values of the command's keys back to their partitions, which must be locked.
    ///
    /// - Parameter isSlotLost: whether this node has lost the keys' slot meanwhile.
    func giveBack(to original: Call, isSlotLost: Bool) {
        for key in keysInTransit {
            let keyspace = original.keyspace(of: key)
            // A key that is gone was deleted together with its slot.
            let isGone = lentKeys.contains(key.bytes.array) && !keyspace.hasLent(key, in: database)
            if isGone || isSlotLost {
                call.keyspace.remove(key, in: database)
                if keyspace.remove(key, in: database) { changes.append((.deleted, key)) }
            } else {
                keyspace.takeBack(key, in: database, from: call.keyspace)
            }
        }
        if let key = keys.first { original.keyspace(of: key).takeRemovedCopies(of: call.keyspace, slot: key.slot) }
        call.hold = workspace.emptyHold
    }

    // MARK: CallHost

    public func report(_ kind: KeyChange.Kind, of key: Key, database: Int) {
        if let key = keys.first(where: { $0.bytes.isEqual(to: key.bytes) }) { changes.append((kind, key)) }
    }

    public func databaseDidChange(_ database: Int?) { preconditionFailure("a long command changes its own keys only") }
}

/// The partitions in which long commands work. They are kept after a command, because their memory contains the values
/// that it has stored, and later commands reuse them.
final class Workspaces: Sendable {
    private let idle = Mutex<[Partitions]>([])
    private let busyCount = Atomic<Int>(0)
    /// In steady milliseconds.
    private let pauseEnd = Atomic<Int64>(0)
    private let hasWaitingCommands = Atomic<Bool>(false)
    private let limit: Int

    /// - Parameter limit: the maximum number of long commands that run at the same time.
    init(limit: Int) { self.limit = limit }

    /// Keeps new long commands from starting, because the caller cannot work while values are borrowed. The caller must
    /// repeat this at each attempt. The pause ends by itself a second after the last call.
    func pause(at now: Int64) { pauseEnd.store(now + 1000, ordering: .relaxed) }

    var areInUse: Bool { busyCount.load(ordering: .acquiring) > 0 }

    func endPause() { pauseEnd.store(0, ordering: .relaxed) }

    func arePaused(at now: Int64) -> Bool { now < pauseEnd.load(ordering: .relaxed) }

    /// Returns a partition without keys. Nil if too many long commands are running.
    func take(besides partitions: Partitions) -> Partitions? {
        guard busyCount.add(1, ordering: .relaxed).newValue <= limit else {
            busyCount.subtract(1, ordering: .relaxed)
            return nil
        }
        return idle.withLock { $0.popLast() } ?? Partitions(besides: partitions)
    }

    /// Notes that a command waits for keys in transit.
    func noteWaitingCommand() { hasWaitingCommands.store(true, ordering: .relaxed) }

    func giveBack(_ workspace: Partitions, at now: Int64) {
        // The waiting commands must get a turn before the next long command borrows the same keys.
        if hasWaitingCommands.exchange(false, ordering: .relaxed) { pauseEnd.max(now + 1, ordering: .relaxed) }
        idle.withLock { $0.append(workspace) }
        busyCount.subtract(1, ordering: .releasing)
    }

    /// Calls `body` with the keyspace of each idle workspace.
    func forEachIdle(_ body: (Keyspace) -> Void) {
        idle.withLock { idle in for workspace in idle { body(workspace.take(workspace.all, at: 0).any) } }
    }
}
