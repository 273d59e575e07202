// One attempt of a transaction, from `prepare` to the home's answer.

internal import ApusCluster

struct Attempt {
    enum Result {
        case decided(CommitDecision, replies: [UInt8])
        /// No key has changed. This part has given the answer.
        case aborted(StepAnswer, part: Int)
        /// The home may or may not have decided.
        case unknown(reason: String)
    }

    struct Strategy {
        var mode: Step.Prepare.Mode
        /// Whether the shards are prepared one by one, in the order of their nodes, and may be waited for.
        var isOrdered: Bool
        var timeoutMilliseconds: Int
        var options: Step.Decide.Options
    }

    let id: TransactionID
    let layout: TransactionLayout
    private let strategy: Strategy
    private let term: HomeTerm?
    private let copyByteLimit: Int
    /// The parts that get `prepare` next, the first one last.
    private var unasked: [Int]
    private var asked: [Int] = []
    private var awaited: [Int] = []
    private var votes: [(part: Int, vote: StepAnswer.Vote)] = []
    private var failure: (answer: StepAnswer, part: Int)?
    private(set) var isDeciding = false

    init(_ id: TransactionID, _ layout: TransactionLayout, _ strategy: Strategy, term: HomeTerm?, copyByteLimit: Int) {
        self.id = id
        self.layout = layout
        self.strategy = strategy
        self.term = term
        self.copyByteLimit = copyByteLimit
        unasked = layout.parts.indices.dropFirst(strategy.isOrdered ? 0 : 1).sorted {
            layout.parts[$0].node > layout.parts[$1].node
        }
    }

    var participants: [NodeID] { layout.parts.dropFirst().map(\.node) }

    /// Returns nil while it goes on.
    mutating func advance(_ transport: some TransactionTransport) -> Result? {
        if isDeciding { return collectDecision(transport) }
        collectVotes(transport)
        while failure == nil, !strategy.isOrdered || awaited.isEmpty, let part = unasked.popLast() {
            prepare(part, transport)
        }
        guard awaited.isEmpty else { return nil }
        if failure == nil { decide(transport) }
        return failure.map { .aborted($0.answer, part: $0.part) }
    }

    /// Leaves the open steps to `Recovery`.
    func disconnect(_ transport: some TransactionTransport) {
        for part in layout.parts { transport.disconnect(on: part.node) }
    }

    private mutating func prepare(_ index: Int, _ transport: some TransactionTransport) {
        assert(!asked.contains(index), "a second prepare could run a part twice")
        let part = layout.parts[index]
        if let obstacle = transport.obstacle(to: part.node) {
            return abort(.later(obstacle.reason, isError: false), of: index, transport)
        }
        var subtransaction = part.subtransaction
        if index == 0 { subtransaction.transfers = layout.parts.flatMap(\.subtransaction.transfers) }
        let request = Step.Prepare(
            id: id,
            mode: index == 0 ? .volatile : strategy.mode,
            participant: ParticipantID(part: index, slot: part.slot),
            homeSlot: term?.homeSlot ?? 0,
            isHome: index == 0,
            waits: strategy.isOrdered || strategy.mode == .optimistic,
            timeoutMilliseconds: strategy.timeoutMilliseconds,
            copyByteLimit: copyByteLimit,
            subtransaction: subtransaction
        )
        transport.send(.prepare(request), to: part.node)
        asked.append(index)
        awaited.append(index)
    }

    private mutating func collectVotes(_ transport: some TransactionTransport) {
        for part in awaited {
            guard let result = transport.receive(from: layout.parts[part].node) else { continue }
            awaited.removeAll { $0 == part }
            switch result {
            case .answer(.vote(let vote), _): votes.append((part, vote))
            case .answer(let answer, _): abort(answer, of: part, transport)
            case .lost(let reason): abort(.later(reason, isError: false), of: part, transport)
            }
        }
    }

    private mutating func decide(_ transport: some TransactionTransport) {
        assert(unasked.isEmpty && votes.count == asked.count, "only the votes of all allow a decision")
        let (home, byteCount) = (layout.parts[0], votes.reduce(0) { $0 + $1.vote.byteCount })
        if byteCount > copyByteLimit, let largest = votes.max(by: { $0.vote.byteCount < $1.vote.byteCount }) {
            return abort(.tooLarge, of: largest.part, transport)
        }
        if let obstacle = transport.obstacle(to: home.node) {
            return abort(.later(obstacle.reason, isError: false), of: 0, transport)
        }
        let takesOptions = transport.takesOptions(home.node)
        guard takesOptions || !strategy.options.contains(.forbidsWrites) else {
            return abort(.refused("ERR The home cannot keep a script from writing"), of: 0, transport)
        }
        var subtransaction = home.subtransaction
        subtransaction.transfers = votes.flatMap(\.vote.transfers)
        let request = Step.Decide(
            id: id,
            term: term,
            participants: layout.parts.indices.dropFirst().map { ParticipantID(part: $0, slot: layout.parts[$0].slot) },
            waits: strategy.mode == .optimistic,
            validUntil: votes.map(\.vote.validUntil).min() ?? .max,
            isOutOfMemory: votes.contains(where: \.vote.isOutOfMemory),
            copyByteLimit: copyByteLimit - byteCount,
            subtransaction: subtransaction,
            options: takesOptions ? strategy.options : []
        )
        transport.send(.decide(request), to: home.node)
        isDeciding = true
        votes = []
    }

    private mutating func collectDecision(_ transport: some TransactionTransport) -> Result? {
        switch transport.receive(from: layout.parts[0].node) {
        case nil: return nil
        case .answer(.decided(let decision), let replies): return .decided(decision, replies: replies)
        case .answer(let answer, _):
            abort(answer, of: 0, transport)
            return .aborted(answer, part: 0)
        case .lost(let reason):
            disconnect(transport)
            return .unknown(reason: reason)
        }
    }

    /// Frees the keys at once, although answers may be missing. The home has not decided, and never will.
    private mutating func abort(_ answer: StepAnswer, of part: Int, _ transport: some TransactionTransport) {
        failure = failure ?? (answer, part)
        for part in exchange(&asked, with: []) {
            transport.send(.abort(id, isAnswered: false), to: layout.parts[part].node)
        }
    }
}
