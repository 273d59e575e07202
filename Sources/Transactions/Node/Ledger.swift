// The open transactions of a node: its reservations and decisions, and those who wait for them.

public import ApusCluster
public import ApusKeyspace
internal import ApusProtocol
internal import Synchronization

/// Thread: any. Its lock is taken after those of partitions. A reservation begins and ends while the partitions of its
/// keys are locked, except on a replica and in a loading.
public final class Ledger: Sendable {
    struct State {
        var turnstile = Turnstile()
        var reservations: [TransactionID: Reservation] = [:]
        var home: Home
        var keptReplies = KeptReplies()
        var barriers = Barriers()
        /// The ticks since anything was open.
        var idleTickCount = 0
        var wasActive = false
        var recoveredCount = 0
        /// Set by DEBUG SKIP-RESERVATIONS, so that a test can show that it finds the missing isolation.
        var skipsReservations = false

        var isIdle: Bool { turnstile.isIdle && home.decisions.isEmpty }
    }

    public enum Admission: Sendable {
        case admitted
        /// The keys are reserved, or others wait for them.
        case blocked
        /// A slot is about to move.
        case closed
    }

    /// The commands take their fast path again after so many ticks without a transaction.
    static let idleTickLimit = 5

    public let pinnedKeys = PinnedKeys()
    let state: Mutex<State>
    private let active = Atomic<Bool>(false)
    private let partitions: Partitions
    private let activityDidChange: @Sendable (Bool) -> Void
    private let call: @Sendable (Waiter) -> Void

    /// - Parameters:
    ///   - seed: a number that no other run of any node has.
    ///   - activityDidChange: tells the workers whether commands must ask `admit`.
    ///   - call: makes a session try its command again.
    public init(
        of partitions: Partitions,
        seed: UInt64,
        activityDidChange: @escaping @Sendable (Bool) -> Void,
        call: @escaping @Sendable (Waiter) -> Void
    ) {
        (self.partitions, self.activityDidChange, self.call) = (partitions, activityDidChange, call)
        state = Mutex(State(home: Home(seed: seed)))
    }

    /// False if nothing is open.
    public var isActive: Bool { active.load(ordering: .acquiring) }

    /// False on a node that has never taken part in a transaction.
    public var hasHadRecords: Bool { state.withLock { $0.wasActive } }

    @discardableResult
    func change<Result: Sendable>(_ body: (inout State) -> Result) -> Result {
        let (result, called) = state.withLock { state in
            let result = body(&state)
            if !state.isIdle { (state.idleTickCount, state.wasActive) = (0, true) }
            let isActive = !state.isIdle || isActive && state.idleTickCount < Self.idleTickLimit
            if active.exchange(isActive, ordering: .releasing) != isActive { activityDidChange(isActive) }
            return (result, state.turnstile.takeCalled())
        }
        called.forEach(call)
        return result
    }

    // MARK: Commands

    /// Returns whether a command may use its keys now. If it may not and `waits`, its session is called later.
    public func admit(_ footprint: Footprint, for waiter: Waiter, waits: Bool, at now: Int64) -> Bool {
        change {
            $0.skipsReservations || $0.turnstile.admit(footprint, for: waiter, reserves: false, waits: waits, at: now)
        }
    }

    public func isReserved(_ footprint: Footprint) -> Bool {
        state.withLock { !$0.skipsReservations && $0.turnstile.isReserved(footprint) }
    }

    /// A session has ended. If it was the remote session of an attempt, `Recovery` need not wait for the entry node.
    public func leave(_ waiter: Waiter, attempt: TransactionID?, at now: Int64) {
        change { state in
            state.turnstile.leave(waiter, at: now)
            if let attempt { state.reservations[attempt]?.dueTime = now }
        }
    }

    // MARK: As a participant

    public func reserve(_ reservation: Reservation, for waiter: Waiter, waits: Bool) -> Admission {
        change { state in
            let (footprint, now) = (reservation.footprint, reservation.start)
            guard state.reservations[reservation.intent.id] == nil, !state.barriers.closes(footprint) else {
                state.turnstile.leave(waiter, at: now)
                return .closed
            }
            if state.skipsReservations {
                state.turnstile.reserve(footprint)
            } else if !state.turnstile.admit(footprint, for: waiter, reserves: true, waits: waits, at: now) {
                return .blocked
            }
            state.reservations[reservation.intent.id] = reservation
            pinnedKeys.add(1, to: footprint.hashes)
            return .admitted
        }
    }

    public func reservation(_ id: TransactionID) -> Reservation? { state.withLock { $0.reservations[id] } }

    /// Frees the keys of an attempt. Returns false if it has none.
    @discardableResult
    public func release(_ id: TransactionID, at now: Int64) -> Bool { change { release(id, in: &$0, at: now) } }

    private func release(_ id: TransactionID, in state: inout State, at now: Int64) -> Bool {
        guard let footprint = state.reservations.removeValue(forKey: id)?.footprint else { return false }
        state.turnstile.release(footprint, at: now)
        pinnedKeys.add(-1, to: footprint.hashes)
        return true
    }

    public func keep(replies: [UInt8], of id: TransactionID, _ seat: Seat, at now: Int64) {
        state.withLock { $0.keptReplies.keep(replies, of: id, seat, at: now) }
    }

    public func keptReplies(of id: TransactionID, _ seat: Seat) -> [UInt8]? {
        state.withLock { $0.keptReplies.replies(of: id, seat) }
    }

    // MARK: As a home

    /// Returns the answer to `Step.greet`.
    public func greeting(under map: SlotMap, at now: Int64) -> Answer {
        state.withLock { Self.greeting(&$0, under: map, at: now) }
    }

    private static func greeting(_ state: inout State, under map: SlotMap, at now: Int64) -> Answer {
        guard !state.barriers.holdsDecisions(at: now) else { return .later("a backup begins", isError: false) }
        let barriers = state.barriers
        return state.home.term(under: map) { barriers.allowsHome(in: $0, at: now) }.map(Answer.term)
            ?? .later("its slots are moving", isError: false)
    }

    /// Binds this node to commit an attempt. Returns the answer if it must not. Otherwise `keep` must follow.
    public func beginDecision(_ id: TransactionID, in term: Term, under map: SlotMap, at now: Int64) -> Answer? {
        change { state in
            let greeting = Self.greeting(&state, under: map, at: now)
            guard case .term(term) = greeting else { return greeting }
            return state.home.beginDecision(id, homeSlot: term.homeSlot, at: now) ? nil : .unknown
        }
    }

    /// Keeps a decision that is in the log.
    public func keep(_ decision: Decision, at now: Int64) { change { $0.home.keep(decision, at: now) } }

    /// Returns the answer to `Step.resolve`.
    ///
    /// - Parameter ownsHomeSlot: whether the lack of a decision here proves that there is none.
    public func resolve(_ id: TransactionID, ownsHomeSlot: Bool) -> Answer {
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
            state.reservations.values.filter { $0.heldUnder == nil }.map { .intent($0.intent) }
                + state.home.decisions.values.compactMap { $0.decision.map(Record.decision) }
        }
    }

    /// Follows a record of the primary or of a file.
    public func apply(_ record: Record, at now: Int64) {
        change { state in
            switch record {
            case .intent(let intent):
                _ = release(intent.id, in: &state, at: now)
                var footprint = Footprint()
                footprint.isEverything = intent.coversShard
                for key in intent.keys { key.bytes.withBytes { footprint.add(partitions.key($0)) } }
                state.reservations[intent.id] = Reservation(intent, footprint, heldUnder: nil, at: now, patience: 0)
                state.turnstile.reserve(footprint)
                pinnedKeys.add(1, to: footprint.hashes)
            case .release(let id): _ = release(id, in: &state, at: now)
            case .decision(let decision): state.home.keep(decision, at: now)
            case .forget(let id): _ = state.home.forget(id)
            }
        }
    }

    /// Drops all records, because the data are replaced.
    public func removeAll(at now: Int64) {
        change { state in
            for id in state.reservations.keys { _ = release(id, in: &state, at: now) }
            state.home.removeAll()
        }
    }

    public func skipReservations(_ skips: Bool) { state.withLock { $0.skipsReservations = skips } }
}
