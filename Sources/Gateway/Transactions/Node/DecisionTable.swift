// A node's decisions, and the term in which it may make new ones (rules 1, 2 and 4 of docs/internals/transactions.md).

internal import ApusCluster
internal import ApusKeyspace
internal import ApusProtocol

struct DecisionTable {
    struct OpenDecision {
        let homeSlot: Int
        /// Nil while the home's commands run.
        var decision: CommitDecision?
        /// In steady milliseconds.
        let start: Int64
        /// When `Recovery` takes over.
        var dueTime: Int64
    }

    /// After so many aborts, a new term is cheaper than remembering them.
    private static let abortLimit = 4096
    /// The time that an entry node has to commit the participants.
    private static let timeoutMilliseconds: Int64 = 1000

    private(set) var decisions: [TransactionID: OpenDecision] = [:]
    /// The decisions of this run.
    private(set) var decisionCount = 0
    private var current: (term: HomeTerm, map: SlotMap)?
    /// The attempts that were called aborted in the present term.
    private var aborted: Set<TransactionID> = []
    private var random: SplitMix

    init(seed: UInt64) { random = SplitMix(state: seed) }

    /// Returns the present term; nil if no slot can be a home slot.
    mutating func term(under map: SlotMap, where isUsable: (Int) -> Bool) -> HomeTerm? {
        if let current, current.map === map, isUsable(current.term.homeSlot) { return current.term }
        let slot = (0..<slotCount).first { map.servesHere($0) && isUsable($0) }
        current = slot.map { (HomeTerm(generation: random.next(), homeSlot: $0), map) }
        aborted = []
        return current?.term
    }

    /// Returns false if a participant has been told that the attempt is aborted.
    mutating func beginDecision(_ id: TransactionID, homeSlot: Int, at now: Int64) -> Bool {
        guard !aborted.contains(id) else { return false }
        decisions[id] = OpenDecision(homeSlot: homeSlot, start: now, dueTime: .max)
        decisionCount += 1
        return true
    }

    mutating func keep(_ decision: CommitDecision, at now: Int64) {
        let start = decisions[decision.id]?.start ?? now
        decisions[decision.id] = OpenDecision(
            homeSlot: decision.homeSlot,
            decision: decision,
            start: start,
            dueTime: now + Self.timeoutMilliseconds
        )
    }

    /// Makes sure that an attempt without a decision never gets one.
    mutating func abort(_ id: TransactionID) {
        assert(decisions[id] == nil, "a decided attempt is never aborted")
        aborted.insert(id)
        if aborted.count > Self.abortLimit {
            current = nil
            aborted = []
        }
    }

    mutating func forget(_ id: TransactionID) -> Bool { decisions.removeValue(forKey: id) != nil }
    mutating func postpone(_ id: TransactionID, until time: Int64) { decisions[id]?.dueTime = time }
    mutating func removeAll() {
        decisions = [:]
        current = nil
        aborted = []
    }
}
