// One attempt of a transaction, from `reserve` to the home's answer.

internal import ApusCluster

struct Attempt {
    enum Result {
        case decided(Decision, replies: [UInt8])
        /// No key has changed. This part has given the answer.
        case aborted(Answer, part: Int)
        /// The home may or may not have decided.
        case unknown(reason: String)
    }

    struct Manner {
        var mode: Step.Reserve.Mode
        /// Whether the shards are reserved one by one, in the order of their nodes, and may be waited for.
        var isOrdered: Bool
        var patience: Int
    }

    let id: TransactionID
    let layout: Layout
    private let manner: Manner
    private let term: Term?
    private let copyByteLimit: Int
    /// The parts that get `reserve` next, the first one last.
    private var unasked: [Int]
    private var asked: [Int] = []
    private var awaited: [Int] = []
    private var votes: [(part: Int, vote: Answer.Vote)] = []
    private var failure: (answer: Answer, part: Int)?
    private(set) var isDeciding = false

    init(_ id: TransactionID, _ layout: Layout, _ manner: Manner, term: Term?, copyByteLimit: Int) {
        (self.id, self.layout, self.manner, self.term, self.copyByteLimit) = (id, layout, manner, term, copyByteLimit)
        unasked = layout.parts.indices.dropFirst(manner.isOrdered ? 0 : 1).sorted {
            layout.parts[$0].node > layout.parts[$1].node
        }
    }

    var participants: [NodeID] { layout.parts.dropFirst().map(\.node) }

    /// Returns nil while it goes on.
    mutating func advance(_ courier: some Courier) -> Result? {
        if isDeciding { return collectDecision(courier) }
        collectVotes(courier)
        while failure == nil, !manner.isOrdered || awaited.isEmpty, let part = unasked.popLast() {
            reserve(part, courier)
        }
        guard awaited.isEmpty else { return nil }
        if failure == nil { decide(courier) }
        return failure.map { .aborted($0.answer, part: $0.part) }
    }

    /// Leaves the open steps to `Recovery`.
    func hangUp(_ courier: some Courier) { for part in layout.parts { courier.hangUp(on: part.node) } }

    private mutating func reserve(_ index: Int, _ courier: some Courier) {
        let part = layout.parts[index]
        if let obstacle = courier.obstacle(to: part.node) {
            return abort(.later(obstacle.reason, isError: false), of: index, courier)
        }
        var share = part.share
        if index == 0 { share.loans = layout.parts.flatMap(\.share.loans) }
        let request = Step.Reserve(
            id: id,
            mode: index == 0 ? .hold : manner.mode,
            seat: Seat(part: index, slot: part.slot),
            homeSlot: term?.homeSlot ?? 0,
            isHome: index == 0,
            waits: manner.isOrdered || manner.mode == .observe,
            patience: manner.patience,
            copyByteLimit: copyByteLimit,
            share: share
        )
        courier.send(.reserve(request), to: part.node)
        asked.append(index)
        awaited.append(index)
    }

    private mutating func collectVotes(_ courier: some Courier) {
        for part in awaited {
            guard let delivery = courier.receive(from: layout.parts[part].node) else { continue }
            awaited.removeAll { $0 == part }
            switch delivery {
            case .answer(.vote(let vote), _): votes.append((part, vote))
            case .answer(let answer, _): abort(answer, of: part, courier)
            case .lost(let reason): abort(.later(reason, isError: false), of: part, courier)
            }
        }
    }

    private mutating func decide(_ courier: some Courier) {
        let (home, byteCount) = (layout.parts[0], votes.reduce(0) { $0 + $1.vote.byteCount })
        if byteCount > copyByteLimit, let largest = votes.max(by: { $0.vote.byteCount < $1.vote.byteCount }) {
            return abort(.tooLarge, of: largest.part, courier)
        }
        if let obstacle = courier.obstacle(to: home.node) {
            return abort(.later(obstacle.reason, isError: false), of: 0, courier)
        }
        var share = home.share
        share.loans = votes.flatMap(\.vote.loans)
        let request = Step.Decide(
            id: id,
            term: term,
            seats: layout.parts.indices.dropFirst().map { Seat(part: $0, slot: layout.parts[$0].slot) },
            waits: manner.mode == .observe,
            validUntil: votes.map(\.vote.validUntil).min() ?? .max,
            isOutOfMemory: votes.contains(where: \.vote.isOutOfMemory),
            copyByteLimit: copyByteLimit - byteCount,
            share: share
        )
        courier.send(.decide(request), to: home.node)
        (isDeciding, votes) = (true, [])
    }

    private mutating func collectDecision(_ courier: some Courier) -> Result? {
        switch courier.receive(from: layout.parts[0].node) {
        case nil: return nil
        case .answer(.decided(let decision), let replies): return .decided(decision, replies: replies)
        case .answer(let answer, _):
            abort(answer, of: 0, courier)
            return .aborted(answer, part: 0)
        case .lost(let reason):
            hangUp(courier)
            return .unknown(reason: reason)
        }
    }

    /// Frees the keys at once, although answers may be missing. The home has not decided, and never will.
    private mutating func abort(_ answer: Answer, of part: Int, _ courier: some Courier) {
        failure = failure ?? (answer, part)
        for part in exchange(&asked, with: []) {
            courier.send(.abort(id, isAnswered: false), to: layout.parts[part].node)
        }
    }
}
