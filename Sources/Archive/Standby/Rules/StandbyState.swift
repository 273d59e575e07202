// The state of a whole standby, as the records of its shards give it, and what its applier must do next.

internal import ApusEngine
internal import ApusFeed

struct StandbyState: Equatable {
    enum Duty: Equatable {
        case rest
        /// Removes all keys, and copies the keys of the source.
        case copy
        /// Takes writes again, because the own archive says that this side leads.
        case resume(Term)
        case follow
        /// Gives all shards the newest record.
        case align
        case completeYield
        case completePromotion
        case stop(reason: String)
    }

    static let lostLeader =
        "Its own archive says that this side leads, so it copies nothing. `apus cluster recover` brings the data of a cluster back, and `apus archive extract` those of a single server. To follow the other side anyway, run `apus cluster standby --force`."

    var role = StandbyRecord.Role.absent
    var progress = StandbyProgress()
    private(set) var serial = 0
    /// Whether all shards have the same batches.
    private(set) var isAligned = true
    private(set) var fault = ""
    private(set) var keyCount = 0

    init(_ shards: [(record: StandbyRecord, keyCount: Int)]) throws {
        var records = shards.map(\.record).filter { $0.role != .joining }
        let lacksKeys = records.contains { $0.fault == SlotArrivals.fault }
        for index in records.indices where records[index].fault == SlotArrivals.fault { records[index].fault = "" }
        // A shard learns by itself that it is superseded, so its serial may be lower.
        let newest =
            records.first { $0.role == .superseded } ?? records.max { $0.serial < $1.serial } ?? StandbyRecord()
        (role, progress, serial) = (newest.role, try StandbyProgress(of: newest), records.map(\.serial).max() ?? 0)
        isAligned = records.allSatisfy { $0.serial == serial || role == .leading && $0.role == .absent }
        (fault, keyCount) = (records.map(\.fault).first { !$0.isEmpty } ?? "", shards.reduce(0) { $0 + $1.keyCount })
        if lacksKeys { (isAligned, progress.needsCopy) = (false, true) }
        guard role == .yielding || role == .yielded else { return }
        progress.needsCopy = progress.needsCopy || records.contains { $0.role != .yielding && $0.role != .yielded }
    }

    /// Returns the record of the next batch.
    func record(skipsAhead: Bool) -> StandbyRecord {
        var record = StandbyRecord(role)
        (record.serial, record.skipsAhead, record.progress) = (serial + 1, skipsAhead, progress.encoded)
        return record
    }

    /// - Parameters:
    ///   - identity: a standby keeps the identity that it has, because its source may have yielded to it.
    ///   - now: the own logical time.
    ///   - note: nil to keep the present note.
    mutating func beginCopy(from url: String, at time: Int64, identity: UInt64, now: Int64, note: Term?) {
        let former = exchange(&progress, with: StandbyProgress())
        // A promotion that needs a copy has failed, and its claim with it.
        progress.term = note ?? (former.term?.isClaim == true ? nil : former.term)
        (progress.url, progress.copyTime, progress.copyCount) = (url, time, former.copyCount + 1)
        (progress.identity, progress.leadTime) = (identity, now)
        switch exchange(&role, with: .copying) {
        case .copying, .following, .promoting:
            (progress.identity, progress.ownUsers) = (former.identity, former.ownUsers)
        case .yielding, .yielded, .superseded: progress.ownUsers = url == former.url ? OwnUsers() : nil
        case .absent, .joining, .leading: break
        }
    }

    /// Ends the writes of a source.
    ///
    /// - Parameter cursor: one in the archive of the successor, before it leads.
    mutating func yield(to successor: UInt64, _ note: Term, _ cursor: FeedCursor, identity: UInt64) {
        assert((role == .absent || role == .leading) && !note.isClaim)
        let former = exchange(&progress, with: StandbyProgress())
        (progress.ownUsers, progress.term) = (OwnUsers(), note)
        (role, progress.url, progress.cursor, progress.wallTime) = (.yielding, note.leader, cursor, note.time)
        (progress.successor, progress.identity, progress.leadTime, progress.copyCount) = (
            successor, identity, former.leadTime, former.copyCount
        )
    }

    /// Whether the source has yielded to this standby, and no promotion has followed.
    func hasOffer(own: Leadership, source: Leadership) -> Bool {
        role == .following && progress.offer != 0 && own.archiveID == progress.offer
            && (progress.offerTerm == 0
                || ![own, source].flatMap(\.entries).contains {
                    $0.term.cause == .promotion && $0.term.number > progress.offerTerm
                })
    }

    /// Ends the batches. The side takes writes when that is durable.
    ///
    /// - Parameter identity: a source that has yielded meanwhile must not follow a standby that lacks its last changes.
    ///   So only a switch keeps the present identity.
    mutating func beginLead(_ term: Term, identity: UInt64?) {
        assert(term.isClaim)
        (role, progress.term, progress.chores, progress.upstream) = (.promoting, term, [], nil)
        (progress.identity, progress.needsCopy) = (identity ?? progress.identity, false)
    }

    /// Gives a side that takes writes a term. The debt of a record with another term is not its own.
    mutating func lead(in term: Term) {
        assert(takesWrites && term.isClaim)
        if progress.term != nil, progress.term?.id != term.id { progress.owesFence = false }
        (role, progress.term) = (.leading, term)
    }

    /// Refuses writes for good.
    mutating func supersede(by term: Term) {
        (role, progress.url, progress.cursor, progress.term) = (.superseded, term.leader, nil, term)
        progress.failure = "Another side was promoted later, and leads."
    }

    /// The moment that a copy without an order has: the moment of the present data, if there are any.
    func copyTime(within limit: ApplyLimit) -> CopyTime {
        let time = role == .copying ? progress.copyTime : progress.cursor?.time ?? 0
        return time == 0 || takesWrites ? .newest(limit) : .notAfter(time)
    }

    /// Whether the records let this side write. A `standby-of` may still keep it from that.
    var takesWrites: Bool { role == .absent || role == .leading }

    mutating func noteCommit() { (serial, isAligned, fault) = (serial + 1, true, "") }

    /// - Parameters:
    ///   - refusesWrites: whether the applier's node refuses writes.
    ///   - ownClaim: see `Leadership`. Only a side without records needs it.
    ///   - isAdmitted: whether the own archive takes the uploads of this side.
    func duty(refusesWrites: Bool, ownClaim: Term? = nil, isAdmitted: Bool = false) -> Duty {
        guard fault.isEmpty || role == .copying else {
            return .stop(reason: "A change of the source has failed here, so the data differ: \(fault)")
        }
        switch role {
        case .leading where !isAligned, .yielding where !isAligned, .yielded where !isAligned: return .align
        case .absent, .joining, .leading:
            guard refusesWrites else { return .rest }
            // After a drill, the files with `standby-of` give a new standby.
            if role == .absent, let ownClaim, ownClaim.cause != .detachment {
                return isAdmitted ? .resume(ownClaim) : .stop(reason: Self.lostLeader)
            }
            return keyCount == 0
                ? .copy
                : .stop(
                    reason:
                        "A standby must be empty at first, but this one has keys. If the other side leads, they are outdated. Only if it does not, set standby-of to \"\" to write here again."
                )
        case .copying: return .copy
        case .following: return isAligned && !progress.needsCopy ? .follow : .copy
        case .promoting: return isAligned ? .completePromotion : .copy
        case .yielding: return .completeYield
        case .yielded: return .follow
        case .superseded: return .rest
        }
    }
}
