// Decides when each replica of a primary with a write quorum gets the changes (docs/internals/write-quorum.md).
//
// Only the chosen replicas get a change at once, and only if the primary asks them to confirm it. All other bytes travel
// in batches. This concerns time alone: the confirmation of any replica that counts completes the quorum.

/// Has no I/O and no clock of its own. All times are steady microseconds.
struct ThriftyQuorum {
    /// A replica whose confirmations count.
    struct Candidate {
        let id: Int64
        /// Greater for a replica that is less likely to fail together with the primary.
        let separation: Int
    }

    private struct Feed {
        let id: Int64
        /// Nil unless the replica is a candidate.
        var separation: Int?
        /// True until the first choice, so that a new replica waits for nothing.
        var isChosen = true
        var fedAt = Int64.min
        var confirmedOffset: Int64 = 0
        /// The question whose round trip is being measured.
        var probe: (offset: Int64, sentAt: Int64)?
        /// A moving average; nil before the first answer.
        var roundTrip: Int64?
        /// After a late answer, the replica is the last choice until it has reached both.
        var probation: (offset: Int64, end: Int64)?

        /// The smallest is the best. A replica must be faster by a quarter to replace a chosen one.
        ///
        /// Separation is worth no round trip that is longer than a batch: a nearer replica would confirm first anyway.
        var rank: (Int, Int, Int64, Int64) {
            let time = (roundTrip ?? batchMicroseconds) * (isChosen ? 3 : 4)
            let worth = roundTrip ?? 0 > batchMicroseconds ? min(-1, separation ?? 0) : separation ?? 0
            return (probation == nil ? 0 : 1, -worth, time, id)
        }
    }

    /// A replica gets its next batch so long after its last bytes, or when so many bytes wait.
    static let batchMicroseconds: Int64 = 10_000
    static let batchByteCount: Int64 = 64 << 10
    static let probationMicroseconds: Int64 = 250_000
    private static let choiceMicroseconds: Int64 = 100_000
    /// An answer is late after one and a half round trips and this time.
    private static let slackMicroseconds: Int64 = 1000

    private var feeds: [Feed] = []
    private var size = 0
    /// The request for confirmations that lacks its quorum. `offset` is its end in the log.
    private var question: (offset: Int64, lateTime: Int64)?
    /// All replicas get the bytes before this offset at once.
    private var flushOffset: Int64 = 0
    private var nextChoiceTime = Int64.min

    var chosen: [Int64] { feeds.filter(\.isChosen).map(\.id) }

    // MARK: Feeding

    /// Returns when a replica must get the bytes that it lacks.
    func dueTime(of id: Int64, lacking bytes: Range<Int64>) -> Int64 {
        assert(!bytes.isEmpty)
        guard bytes.lowerBound >= flushOffset, bytes.count < Self.batchByteCount, let index = index(of: id) else {
            return .min
        }
        let batchTime = feeds[index].fedAt + Self.batchMicroseconds
        guard let question, bytes.lowerBound < question.offset else { return batchTime }
        return feeds[index].isChosen ? .min : min(batchTime, question.lateTime)
    }

    mutating func didFeed(_ id: Int64, with bytes: Range<Int64>, at now: Int64) {
        if index(of: id) == nil {
            feeds.append(Feed(id: id))
            nextChoiceTime = .min
        }
        guard let index = index(of: id) else { return }
        feeds[index].fedAt = now
        if feeds[index].probe == nil, let question, bytes.contains(question.offset - 1) {
            feeds[index].probe = (question.offset, now)
        }
    }

    /// Lets all replicas get the bytes before `offset` at once.
    mutating func flush(upTo offset: Int64) { flushOffset = max(flushOffset, offset) }

    // MARK: Questions and answers

    /// The log has got a request for confirmations, which ends at `offset`.
    mutating func didAsk(upTo offset: Int64, at now: Int64) {
        var roundTrip: Int64 = 0
        for feed in feeds where feed.isChosen { roundTrip = max(roundTrip, feed.roundTrip ?? 0) }
        let lateTime = now + roundTrip * 3 / 2 + Self.slackMicroseconds
        question = (max(offset, question?.offset ?? 0), min(lateTime, question?.lateTime ?? .max))
    }

    mutating func didConfirm(_ id: Int64, offset: Int64, at now: Int64) {
        guard let index = index(of: id) else { return }
        feeds[index].confirmedOffset = offset
        guard let probe = feeds[index].probe, offset >= probe.offset else { return }
        // One stall must not make the next one wait longer.
        let average = feeds[index].roundTrip
        let time = min(now - probe.sentAt, average.map { 2 * $0 + Self.slackMicroseconds } ?? Self.batchMicroseconds)
        feeds[index].roundTrip = average.map { $0 + (time - $0) / 8 } ?? time
        feeds[index].probe = nil
    }

    /// The open question has its quorum, which has confirmed `offset`. A chosen replica that was too late is replaced.
    mutating func didReachQuorum(offset: Int64, at now: Int64) {
        guard let question = question.take(), now >= question.lateTime else { return }
        for index in feeds.indices where feeds[index].isChosen && feeds[index].confirmedOffset < offset {
            feeds[index].probation = (offset, now + Self.probationMicroseconds)
        }
        nextChoiceTime = .min
    }

    // MARK: The choice

    func needsChoice(at now: Int64) -> Bool { now >= nextChoiceTime }

    /// Chooses the `size` replicas that get each question at once.
    mutating func choose(_ size: Int, among candidates: [Candidate], at now: Int64) {
        (self.size, nextChoiceTime) = (size, now + Self.choiceMicroseconds)
        for index in feeds.indices {
            let feed = feeds[index]
            feeds[index].separation = candidates.first { $0.id == feed.id }?.separation
            if let probation = feed.probation, now >= probation.end, feed.confirmedOffset >= probation.offset {
                feeds[index].probation = nil
            }
        }
        chooseBest()
    }

    mutating func remove(_ id: Int64) {
        feeds.removeAll { $0.id == id }
        chooseBest()
    }

    /// Without enough candidates, all replicas are chosen, because any of them may count in a moment.
    private mutating func chooseBest() {
        let ranked = feeds.filter { $0.separation != nil }.sorted { $0.rank < $1.rank }
        let best = (size > 0 && ranked.count >= size ? ranked.prefix(size) : feeds[...]).map(\.id)
        for index in feeds.indices { feeds[index].isChosen = best.contains(feeds[index].id) }
        assert(chosen.count >= min(size, feeds.count), "the chosen replicas can form a quorum")
    }

    private func index(of id: Int64) -> Int? { feeds.firstIndex { $0.id == id } }
}
