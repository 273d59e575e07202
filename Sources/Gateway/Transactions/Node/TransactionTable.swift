// The open transactions of a node: its prepared transactions and decisions, and those who wait for them.

public import ApusCluster
package import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
package import Synchronization

/// Thread: any. Its lock is taken after those of partitions. A prepared transaction begins and ends while the
/// partitions of its keys are locked, except on a replica and in a loading.
public final class TransactionTable: Sendable {
    struct State {
        var lockQueue = LockQueue()
        var stuck = StuckLocks()
        var runs = RunLocks()
        var contention = Contention()
        var prepared: [TransactionID: PreparedTransaction] = [:]
        var home: DecisionTable
        var keptReplies = KeptReplies()
        var barriers = Barriers()
        /// The drafts of attempts that have ended while their partitions were not locked.
        var closedDrafts: [(drafts: Drafts, partitions: PartitionSet)] = []
        /// The ticks since anything was open.
        var idleTickCount = 0
        var wasActive = false
        var recoveredCount = 0
        /// Set by DEBUG SKIP-RESERVATIONS, so that a test can show that it finds the missing isolation.
        var skipsLocks = false

        var isIdle: Bool { lockQueue.isIdle && home.decisions.isEmpty && closedDrafts.isEmpty }

        mutating func findStuckTransactions(at now: Int64) {
            stuck.callWaiters(dueAt: now)
            let found = prepared.values.filter { !$0.isStuck && $0.looksStuck(at: now) }
            guard !found.isEmpty else { return }
            for transaction in found.sorted(by: { $0.intent.id < $1.intent.id }) {
                prepared[transaction.intent.id]?.isStuck = true
                stuck.add(transaction)
            }
            lockQueue.dismiss(at: now) { [stuck] in stuck.blocker(of: $0) != nil }
        }
    }

    enum LockResult {
        case admitted
        /// The keys are locked, or others wait for them.
        case blocked
        /// Only runs of pipelines have the keys. Runs wait for no lock, so it is safe to wait for a run.
        case blockedByRun
        /// A stuck transaction has one of the keys.
        case stuck(Blocker)
        /// A slot is about to move.
        case closed
    }

    /// The commands take their fast path again after so many ticks without a transaction.
    static let idleTickLimit = 5

    /// The transactions that the gateways of this node drive now.
    package let drivenCount = Atomic<Int>(0)
    let state: Mutex<State>
    private let active = Atomic<Bool>(false)
    let context: KeyGuardContext

    package init(_ context: KeyGuardContext) {
        self.context = context
        state = Mutex(State(home: DecisionTable(seed: context.seed)))
    }

    /// False if nothing is open.
    public var isActive: Bool { active.load(ordering: .acquiring) }

    /// False on a node that has never taken part in a transaction.
    public var hasHadRecords: Bool { state.withLock { $0.wasActive } }

    @discardableResult
    func change<Result: Sendable>(_ body: (inout State) -> Result) -> Result {
        let (result, called) = state.withLock { state in
            let result = body(&state)
            if !state.isIdle {
                state.idleTickCount = 0
                state.wasActive = true
            }
            assert(state.prepared.isEmpty || !state.isIdle, "a prepared transaction has its locks")
            let isActive = !state.isIdle || isActive && state.idleTickCount < Self.idleTickLimit
            if active.exchange(isActive, ordering: .releasing) != isActive { context.setActive(isActive) }
            return (result, state.lockQueue.takeCalled() + state.stuck.takeCalled())
        }
        called.forEach(context.resume)
        return result
    }

    // MARK: Commands

    /// Returns whether a command may use its keys now. If it may not and `waits`, its session is called later.
    ///
    /// - Parameter deadline: nil if it does not wait for a stuck transaction.
    func admit(_ locks: LockSet, for waiter: SessionAddress, waits: Bool, until deadline: Int64? = nil, at now: Int64)
        -> LockResult
    {
        change { state in
            guard !state.skipsLocks else { return .admitted }
            guard let blocker = state.stuck.blocker(of: locks) else {
                if state.lockQueue.admit(locks, for: waiter, holds: false, waits: waits, at: now) { return .admitted }
                for hash in locks.hashes where state.runs.has(hash) { state.runs.noteConflict(on: hash, at: now) }
                return .blocked
            }
            guard let deadline, now < deadline, blocker.busyText == nil else { return .stuck(blocker) }
            state.stuck.park(waiter, until: deadline)
            return .blocked
        }
    }

    public func isLocked(_ locks: LockSet) -> Bool {
        state.withLock { !$0.skipsLocks && $0.lockQueue.isLocked(locks) }
    }

    /// The session of an attempt has ended, so `Recovery` need not wait for the entry node.
    func orphan(_ id: TransactionID, at now: Int64) { state.withLock { $0.prepared[id]?.dueTime = now } }

    // MARK: As a participant

    func prepare(_ prepared: PreparedTransaction, for waiter: SessionAddress, waits: Bool) -> LockResult {
        change { state in
            let (locks, now) = (prepared.locks, prepared.start)
            guard state.prepared[prepared.intent.id] == nil, !state.barriers.closes(locks) else {
                state.lockQueue.leave(waiter, at: now)
                return .closed
            }
            if state.skipsLocks {
                state.lockQueue.lock(locks)
            } else if let blocker = state.stuck.blocker(of: locks) {
                return .stuck(blocker)
            } else if !state.lockQueue.admit(locks, for: waiter, holds: true, waits: waits, at: now) {
                return waits || prepared.isRun ? .blocked : state.obstacle(to: locks)
            }
            keep(prepared, in: &state)
            return .admitted
        }
    }

    /// The transaction's keys must be locked already.
    func keep(_ prepared: PreparedTransaction, in state: inout State) {
        state.prepared[prepared.intent.id] = prepared
        context.pinnedKeys.add(1, prepared.locks)
        if prepared.isRun { state.runs.add(1, prepared) }
    }

    public func prepared(_ id: TransactionID) -> PreparedTransaction? { state.withLock { $0.prepared[id] } }

    /// Frees the keys of an attempt. Returns false if it has none.
    @discardableResult
    public func release(_ id: TransactionID, at now: Int64) -> Bool { change { release(id, in: &$0, at: now) } }

    /// Does nothing if another worker has renewed or prepared the transaction meanwhile.
    func release(overdue prepared: PreparedTransaction, at now: Int64) -> Bool {
        change { state in
            guard let present = state.prepared[prepared.intent.id], present.heldUnder != nil, present.dueTime <= now
            else { return false }
            return release(prepared.intent.id, in: &state, at: now)
        }
    }

    func release(_ id: TransactionID, in state: inout State, at now: Int64) -> Bool {
        guard let prepared = state.prepared.removeValue(forKey: id) else { return false }
        if prepared.isStuck { state.stuck.remove(prepared) }
        if prepared.isRun { state.runs.add(-1, prepared) }
        state.lockQueue.release(prepared.locks, at: now)
        context.pinnedKeys.add(-1, prepared.locks)
        if prepared.firstDelayedExpiry != nil { publishExpiryDelay(of: state) }
        return true
    }

    public func keep(
        replies: [UInt8],
        showing readKeys: [[UInt8]] = [],
        of id: TransactionID,
        _ participant: ParticipantID,
        at now: Int64
    ) {
        let entry = KeptReplies.Entry(participant: participant, bytes: replies, readKeys: readKeys, time: now)
        state.withLock { $0.keptReplies.keep(entry, of: id) }
    }

    public func keptReplies(of id: TransactionID, _ participant: ParticipantID) -> [UInt8]? {
        state.withLock { $0.keptReplies.entry(of: id, participant)?.bytes }
    }

    func keysOfKeptReplies(of id: TransactionID, _ participant: ParticipantID) -> [[UInt8]] {
        state.withLock { $0.keptReplies.entry(of: id, participant)?.readKeys ?? [] }
    }

    // MARK: As a home

    /// Returns the answer to `Step.greet`.
    public func greeting(under map: SlotMap, at now: Int64) -> StepAnswer {
        state.withLock { Self.greeting(&$0, under: map, at: now) }
    }

    private static func greeting(_ state: inout State, under map: SlotMap, at now: Int64) -> StepAnswer {
        guard !state.barriers.holdsDecisions(at: now) else { return .later("a backup begins", isError: false) }
        let barriers = state.barriers
        return state.home.term(under: map) { barriers.allowsHome(in: $0, at: now) }.map(StepAnswer.term)
            ?? .later("its slots are moving", isError: false)
    }

    /// Binds this node to commit an attempt. Returns the answer if it must not. Otherwise `keep` must follow.
    public func beginDecision(_ id: TransactionID, in term: HomeTerm, under map: SlotMap, at now: Int64) -> StepAnswer?
    {
        change { state in
            let greeting = Self.greeting(&state, under: map, at: now)
            guard case .term(term) = greeting else { return greeting }
            return state.home.beginDecision(id, homeSlot: term.homeSlot, at: now) ? nil : .unknown
        }
    }

    /// Keeps a decision that is in the log.
    func keep(_ decision: CommitDecision, at now: Int64) {
        change { $0.home.keep(decision, at: now) }
    }

    /// Returns the answer to `Step.resolve`.
    ///
    /// - Parameter ownsHomeSlot: whether the lack of a decision here proves that there is none.
    public func resolve(_ id: TransactionID, ownsHomeSlot: Bool) -> StepAnswer {
        state.withLock { state in
            if let decision = state.home.decisions[id]?.decision { return .decided(decision) }
            guard ownsHomeSlot, state.home.decisions[id] == nil else {
                return .later("it cannot tell yet", isError: false)
            }
            state.home.abort(id)
            return .unknown
        }
    }

    /// Returns false if there was no such decision.
    public func forget(_ id: TransactionID) -> Bool { change { $0.home.forget(id) } }

    // MARK: Replicas and files

    /// The records that create the present intents and decisions again. All partitions must be locked.
    public var records: [Record] {
        state.withLock { state in
            state.prepared.values.filter { $0.heldUnder == nil }.map { .intent($0.intent) }
                + state.home.decisions.values.compactMap { $0.decision.map(Record.decision) }
        }
    }

    /// Follows a record of the primary or of a file.
    public func apply(_ record: Record, at now: Int64) {
        change { state in
            switch record {
            case .intent(let intent):
                _ = release(intent.id, in: &state, at: now)
                var locks = LockSet()
                if intent.coversShard { locks.wholeDatabases = .all }
                for key in intent.keys {
                    key.bytes.withBytes { locks.add(context.partitions.key($0, in: key.database), in: key.database) }
                }
                state.lockQueue.lock(locks)
                keep(PreparedTransaction(intent, locks, heldUnder: nil, at: now, timeoutMilliseconds: 0), in: &state)
            case .release(let id): _ = release(id, in: &state, at: now)
            case .decision(let decision): state.home.keep(decision, at: now)
            case .forget(let id): _ = state.home.forget(id)
            }
        }
    }

    /// Drops all records, because the data are replaced.
    public func removeAll(at now: Int64) {
        change { state in
            for id in state.prepared.keys { _ = release(id, in: &state, at: now) }
            state.home.removeAll()
        }
    }

    public func skipLocks(_ skips: Bool) { state.withLock { $0.skipsLocks = skips } }
}
