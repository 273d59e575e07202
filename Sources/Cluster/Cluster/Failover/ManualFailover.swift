// The steps of CLUSTER FAILOVER. Without FORCE and TAKEOVER, a replica replaces a living primary, and no write is lost.
//
// The replica sends MFSTART. The primary pauses its writers (the clients that write). From then on, the primary's
// packet headers contain the replication offset of the last write. When the replica has all data up to that offset, it
// asks for votes at once, and voters do not check whether the primary is dead. Both nodes give up after
// `cluster-manual-failover-timeout`, and the writers continue. As a safeguard, the pause expires after twice that time.
//
// Among nodes of Apus, the pause is an offer (`HandOver`). The writers then continue only when a majority
// has cancelled it.

/// The forms of CLUSTER FAILOVER.
public enum FailoverMode: Sendable {
    /// The primary pauses its writers, and no write is lost.
    case agreed
    /// FORCE: the primary is not asked, but a majority must vote.
    case force
    /// TAKEOVER: no other node is asked.
    case takeOver
}

/// The state of a manual failover on the replica or on its primary.
struct ManualFailover: Sendable {
    enum Step: Equatable, Sendable {
        /// On the replica: MFSTART was sent, the offset has not come yet.
        case awaitingOffset
        /// On the replica: the data up to this offset has not arrived yet.
        case awaitingData(upTo: UInt64)
        /// On the replica: the election runs. All data has arrived, except with FORCE.
        case requestingVotes
        /// On the primary: its writers are being paused for this replica.
        case pausing(for: NodeIndex)
        /// On the primary: the writers have been paused since this offset.
        case paused(for: NodeIndex, at: UInt64)
    }

    private(set) var step: Step
    let end: Instant
    /// On the replica: the config epoch in which the primary has paused its writers. Nil before that, and with FORCE.
    var offerEpoch: UInt64?

    init(step: Step, end: Instant) { (self.step, self.end) = (step, end) }

    // MARK: On the primary

    /// The replica for which a primary pauses its writers.
    var replica: NodeIndex? {
        switch step {
        case .pausing(let replica), .paused(let replica, _): replica
        case .awaitingOffset, .awaitingData, .requestingVotes: nil
        }
    }

    /// The offset at which the primary has paused its writers.
    var pausedOffset: UInt64? {
        if case .paused(_, let offset) = step { offset } else { nil }
    }

    /// Records that the writers are paused.
    ///
    /// - Returns: false if the step is not `pausing`. Nothing is changed in that case.
    mutating func notePause(at offset: UInt64) -> Bool {
        guard case .pausing(let replica) = step else { return false }
        step = .paused(for: replica, at: offset)
        return true
    }

    // MARK: On the replica

    /// Records the offset at which the primary has paused its writers.
    ///
    /// - Returns: false if the step is not `awaitingOffset`. Nothing is changed in that case.
    mutating func noteOffset(_ offset: UInt64) -> Bool {
        guard step == .awaitingOffset else { return false }
        step = .awaitingData(upTo: offset)
        return true
    }

    /// Records that the replica has the data up to this offset.
    ///
    /// - Returns: true if the replica has just caught up with the paused primary, and must now ask for votes.
    mutating func noteData(upTo offset: UInt64) -> Bool {
        guard case .awaitingData(let needed) = step, offset >= needed else { return false }
        step = .requestingVotes
        return true
    }
}
