// The state of a whole standby, as the records of its shards give it, and what its applier must do next.

internal import ApusEngine
internal import ApusFeed

struct StandbyState: Equatable {
    enum Duty: Equatable {
        case rest
        /// Removes all keys, and copies those of the source.
        case copy
        case follow
        /// Gives all shards the newest record.
        case align
        case completeYield
        case completePromotion
        case stop(reason: String)
    }

    var role = StandbyRecord.Role.absent
    var progress = StandbyProgress()
    private(set) var serial = 0
    /// Whether all shards have the same batches.
    private(set) var isAligned = true
    private(set) var fault = ""
    private(set) var keyCount = 0

    init(_ shards: [(record: StandbyRecord, keyCount: Int)]) throws {
        let records = shards.map(\.record).filter { $0.role != .joining }
        // A shard learns by itself that it is superseded, so its serial may be lower.
        let newest =
            records.first { $0.role == .superseded } ?? records.max { $0.serial < $1.serial } ?? StandbyRecord()
        (role, progress, serial) = (newest.role, try StandbyProgress(of: newest), records.map(\.serial).max() ?? 0)
        isAligned = records.allSatisfy { $0.serial == serial || role == .leading && $0.role == .absent }
        (fault, keyCount) = (records.map(\.fault).first { !$0.isEmpty } ?? "", shards.reduce(0) { $0 + $1.keyCount })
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
    ///   - identity: a standby keeps the one that it has, because its source may have yielded to it.
    ///   - now: the own logical time.
    mutating func beginCopy(from url: String, at time: Int64, identity: UInt64, now: Int64) {
        let former = exchange(&progress, with: StandbyProgress())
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
    mutating func yield(to successor: UInt64, at url: String, _ cursor: FeedCursor, identity: UInt64, now: Int64) {
        assert(role == .absent || role == .leading)
        let former = exchange(&progress, with: StandbyProgress())
        progress.ownUsers = OwnUsers()
        (role, progress.url, progress.cursor, progress.wallTime) = (.yielding, url, cursor, now)
        (progress.successor, progress.identity, progress.leadTime, progress.copyCount) = (
            successor, identity, former.leadTime, former.copyCount
        )
    }

    mutating func noteCommit() { (serial, isAligned, fault) = (serial + 1, true, "") }

    /// - Parameter refusesWrites: whether the node of the applier does.
    func duty(refusesWrites: Bool) -> Duty {
        guard fault.isEmpty || role == .copying else {
            return .stop(reason: "A change of the source has failed here, so the data differ: \(fault)")
        }
        switch role {
        case .leading where !isAligned, .yielding where !isAligned, .yielded where !isAligned: return .align
        case .absent, .joining, .leading:
            guard refusesWrites else { return .rest }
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
