// The process that speaks for a member. A copy of its folder, started elsewhere, has the same node id but another run.

struct Presence: Sendable {
    private static let cloneLimit = 4

    /// Nil before the member's first packet, and for a version without runs.
    private(set) var run: RunID?
    /// When `run` has followed another one.
    private(set) var restartedAt: Instant?
    /// The status in the member's last header.
    private(set) var status: MembershipMark.Status = []
    /// The end of the last change that the member has announced while it served clients as a primary.
    var changeOffset: UInt64 = 0
    /// Another run that has used the member's id, and when it first did.
    private var contender: (run: RunID, since: Instant)?
    /// The runs that have existed beside the process at the member's address, oldest first.
    private var clones: [RunID] = []

    func isClone(_ run: RunID) -> Bool { clones.contains(run) }

    mutating func adopt(_ mark: MembershipMark?, at now: Instant) {
        if run != nil, mark?.run != run { restartedAt = now }
        run = mark?.run
        status = mark?.status ?? []
    }

    mutating func noteContender(_ run: RunID, at now: Instant) { if contender?.run != run { contender = (run, now) } }

    /// Records that `run` has answered a PING at the member's address. A contender from before that PING is a clone.
    mutating func noteAnswer(of run: RunID, toPingAt sent: Instant) {
        clones.removeAll { $0 == run }
        guard let other = contender, other.run == run || other.since < sent else { return }
        if other.run != run { clones = clones.suffix(Self.cloneLimit - 1) + [other.run] }
        contender = nil
    }
}
