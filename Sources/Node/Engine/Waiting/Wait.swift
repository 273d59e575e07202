// A command that waits for keys, such as BLPOP, and its deadline.
//
// It is registered in the partitions of its keys. The worker that changes one of these keys runs the waiting command
// again, and sends the reply to the worker of the client.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol
internal import Glibc
internal import Synchronization

/// A key of a database, named by its hash. If two keys share a hash, a command may be run again needlessly.
struct AwaitedKey: Hashable {
    let database: Int
    let hash: UInt64
}

/// Thread: any for constants and atomics. `session`, `retryTime`, `signalCount`, `isLate` and `heapIndex` belong to
/// the client's worker.
public final class Wait: Timed, @unchecked Sendable {
    struct Item {
        let key: AwaitedKey
        let bytes: [UInt8]
        let partition: Int
        /// Set for a stream of a remote session.
        var streamWait: StreamWait?
    }

    /// A thread must claim a wait before it serves or ends it, so that no element is taken for a client that has gone.
    private enum State: UInt8, AtomicRepresentable {
        case waiting
        /// The command is being run again.
        case trying
        case ended
    }

    let session: Session
    let command: Command
    private let owned: OwnedArguments
    let items: [Item]
    /// The partitions of all keys of the command, including those that it does not wait for.
    let partitions: PartitionSet
    /// If `Placement` gives another result by now, the wait is listed in the wrong partitions.
    let databaseSlot: Int?
    let type: ValueType
    let alsoOnDeletion: Bool
    /// The deadline in steady milliseconds; nil for none.
    let end: Int64?
    /// The duration of the first attempt, in ticks of the processor's counter.
    let ticks: UInt64
    // The client's settings when the command came.
    let database: Int
    let version: UInt8
    let notesAccess: Bool
    let tracksKeys: Bool
    /// Set if the client is signalled instead of served. Its router then has the deadline.
    let signal: WaitSignal?
    /// When its client has begun to wait, in steady milliseconds.
    let start: Int64
    /// Whether it continues an earlier wait of its client.
    let isResumed: Bool

    /// When the command must run again even if no key has changed; nil for never.
    var retryTime: Int64?
    /// How many clients of a line its retry signals.
    var signalCount = 1
    /// Whether the command was served before its timeout was handled. The deadline then no longer applies.
    var isLate = false
    /// The position in its worker's heap of deadlines.
    var heapIndex = 0
    private let state = Atomic(State.waiting)

    init(
        _ request: WaitRequest,
        _ command: Command,
        _ arguments: Arguments,
        _ session: Session,
        ticks: UInt64,
        signal: WaitSignal?,
        on executor: Executor
    ) {
        let partitions = executor.core.partitions
        self.session = session
        self.command = command
        if request.replacements.isEmpty {
            owned = OwnedArguments(copying: arguments)
        } else {
            var words = arguments.arrays
            for (index, text) in request.replacements { words[index] = text }
            owned = OwnedArguments(words)
        }
        items = request.keys.map { index in
            let key = partitions.key(arguments[index], in: session.database)
            let awaited = AwaitedKey(database: session.database, hash: key.hash)
            return Item(
                key: awaited,
                bytes: key.bytes.array,
                partition: partitions.partition(ofSlot: key.slot),
                streamWait: request.streamWaits.isEmpty ? nil : request.streamWaits[index - request.keys.lowerBound]
            )
        }
        var needed = PartitionSet.none
        command.forEachKey(in: arguments) { index in
            needed.insert(partitions.partition(ofSlot: partitions.key(arguments[index], in: session.database).slot))
        }
        self.partitions = needed
        databaseSlot = partitions.placement.slot(ofDatabase: session.database)
        type = request.type
        alsoOnDeletion = request.alsoOnDeletion
        self.signal = signal
        let waited = signal?.waitedMilliseconds ?? 0
        start = executor.now - waited
        isResumed = waited > 0
        end = signal != nil ? nil : request.deadline.map(executor.steadyTime)
        retryTime = request.retryTime.map(executor.steadyTime)
        self.ticks = ticks
        (database, version, notesAccess) = (session.database, session.version, !session.isNoTouch)
        tracksKeys = session.tracking?.remembersKeys == true && command.flags.contains(.readonly)
    }

    var onlySignals: Bool { signal != nil }
    var arguments: Arguments { owned.arguments }

    /// When the client's worker must time the command out or run it again, in steady milliseconds; nil for never.
    var deadline: Int64? {
        if isLate { return nil }
        guard let end, let retryTime else { return end ?? retryTime }
        return min(end, retryTime)
    }

    // MARK: Claiming

    var hasEnded: Bool { state.load(ordering: .acquiring) == .ended }

    /// Claims the wait for a thread that has locked the partitions. Returns false if the wait has ended.
    func beginTrying() -> Bool {
        state.compareExchange(expected: .waiting, desired: .trying, ordering: .acquiringAndReleasing).exchanged
    }

    /// - Parameter isServed: whether the command has got its reply.
    func endTrying(isServed: Bool) { state.store(isServed ? .ended : .waiting, ordering: .releasing) }

    /// Ends the wait on the client's worker. Returns false if the wait has already ended. If another thread is running
    /// the command again, this function waits until that attempt has ended.
    func tryEnd() -> Bool {
        while true {
            let (isEnded, found) = state.compareExchange(
                expected: .waiting,
                desired: .ended,
                ordering: .acquiringAndReleasing
            )
            if isEnded || found == .ended { return isEnded }
            sched_yield()
        }
    }
}
