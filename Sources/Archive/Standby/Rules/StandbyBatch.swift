// The steps of a feed that a standby commits in one transaction, and the state that it has afterwards.

internal import ApusArchive
internal import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusFeed
internal import ApusLink
internal import ApusProtocol

/// The facts about a standby on which the meaning of a change depends.
struct BatchTarget {
    let databaseCount: Int
    /// The location of its own archive.
    let location: ArchiveLocation?
    /// Whether it spreads the keys of a single server over the shards of a cluster.
    let spreadsKeys: Bool
    let placement: Placement
    /// Whether both sides are single servers, so that a command on an index keeps its place among the changes.
    let repeatsIndexCommands: Bool

    /// A node applies a compaction rule only within one slot.
    func requireOneSlot(_ series: [[UInt8]], in database: Int) throws {
        guard spreadsKeys, Set(series.map { $0.withBytes { placement.slot(of: $0, in: database) } }).count > 1 else {
            return
        }
        throw ArchiveError(
            "The time series \(series[0].text.debugDescription) has a compaction rule across slots, which a cluster does not apply. Give its series one hash tag."
        )
    }
}

struct StandbyBatch {
    /// The chore that removes all indexes, as a flush of a single server does.
    static let indexRemoval: [[UInt8]] = []
    /// Readers wait while a batch runs.
    private static let limits = (byteCount: 2 << 20, commandCount: 5000)

    private(set) var next: StandbyState
    let commands = ReplyBuffer(capacity: 1024)
    private(set) var commandCount = 0
    private(set) var hasFlush = false
    private let target: BatchTarget
    private var database = 0

    init(after state: StandbyState, _ target: BatchTarget) { (next, self.target) = (state, target) }

    /// No step is split, so a batch can be larger than its limits.
    var isFull: Bool {
        commands.count >= Self.limits.byteCount || commandCount >= Self.limits.commandCount
            || !next.progress.chores.isEmpty || next.role == .following && next.progress.needsCopy
    }

    /// - Parameter wallTime: the moment as which the step counts.
    mutating func add(_ step: FeedStep, at wallTime: Int64) throws {
        assert(step.cursor.time > next.progress.cursor?.time ?? 0, "steps ascend")
        for entry in step.entries {
            // Until the successor leads, its log only repeats the changes of this side.
            if next.role != .yielded, !next.progress.needsCopy {
                for change in entry.changes { try add(change, at: step.cursor) }
            }
            guard let record = entry.standbyRecord, record.role != .joining else { continue }
            let other = try StandbyProgress(of: record)
            if next.role != .yielded {
                try requireNoEcho(record.role, other)
                guard record.role != .copying else {
                    throw FeedBreak(
                        kind: .unloggedChange,
                        time: step.cursor.time,
                        description: "The source is a standby that has begun to copy all data."
                    )
                }
                let isOffer = record.role == .yielded && other.successor == next.progress.identity
                next.progress.offer = isOffer ? other.cursor?.archiveID ?? 0 : 0
                next.progress.offerTerm = isOffer ? other.term?.number ?? 0 : 0
                noteUpstream(record, other, at: wallTime)
            } else if record.role == .leading, other.identity == next.progress.successor {
                (next.role, next.progress.successor) = (.following, 0)
            }
        }
        (next.progress.cursor, next.progress.wallTime) = (step.cursor, wallTime)
    }

    /// A source that follows another side has older data than its log suggests, and a superseded source gets no later data.
    private mutating func noteUpstream(_ record: StandbyRecord, _ source: StandbyProgress, at wallTime: Int64) {
        let cause = [source.failure, record.fault, source.upstream?.failure ?? ""].first { !$0.isEmpty }
        next.progress.upstream =
            switch record.role {
            case .following:
                .init(
                    wallTime: source.shownTime,
                    failure: cause.map { "The source is a standby, and cannot go on: \($0.prefix(500))" } ?? ""
                )
            case .superseded:
                .init(
                    wallTime: min(wallTime, next.progress.upstream?.wallTime ?? .max),
                    failure: Leadership.explainSupersededSource(leader: source.url)
                )
            default: nil
            }
    }

    /// A side that has lost its promotion in a crash follows its former source again, which follows it by now.
    private func requireNoEcho(_ role: StandbyRecord.Role, _ source: StandbyProgress) throws {
        guard role == .following || role == .copying, let own = target.location, ArchiveLocation(source.url) == own,
            source.cursor?.time ?? .max > next.progress.leadTime
        else { return }
        throw ArchiveError(
            "The source is a standby of this side, so nobody takes writes. Choose the side with the better data, and promote it with --force."
        )
    }

    mutating func add(_ request: Request, in database: Int) throws {
        try select(database)
        request.write(to: commands)
        commandCount += 1
    }

    private mutating func add(_ change: FeedChange, at cursor: FeedCursor) throws {
        let (command, words) = (change.command, change.words.arguments)
        if let slots = change.flushedSlots {
            var bitmap: [UInt8] = []
            slots.appendBitmap(to: &bitmap)
            return try add(
                [
                    "CLUSTER", "STANDBY-FLUSH", command.coversDatabase ? change.database : -1, bitmap,
                    cursor.placement.encoded,
                ],
                in: database
            )
        }
        if change.isFlush, !command.coversDatabase || change.database == 0 {
            hasFlush = true
            let awaitsIndexes = !next.progress.chores.isEmpty && !target.repeatsIndexCommands
            if target.spreadsKeys || awaitsIndexes { next.progress.chores.append(Self.indexRemoval) }
        }
        let swaps = command.traits.contains(.namesOnlyDatabases)
        let changesIndex = target.repeatsIndexCommands && command.traits.contains(.changesDefinitions)
        guard !command.keys.isEmpty || change.isFlush || swaps || changesIndex else {
            return next.progress.chores.append(words.arrays)
        }
        if target.spreadsKeys, swaps {
            throw FeedBreak(kind: .unloggedChange, time: cursor.time, description: "A cluster cannot repeat SWAPDB.")
        }
        if swaps { for word in words.arrays.dropFirst() { try select(Int(word.text) ?? 0) } }
        if target.spreadsKeys, command.name == "ts.createrule" {
            try target.requireOneSlot(change.keys.map(\.bytes), in: change.database)
        }
        if command.usesOtherDatabases { for key in change.keys { try select(key.database) } }
        try select(change.database)
        commands.array(words.count)
        for index in 0..<words.count { commands.bulk(words[index]) }
        commandCount += 1
    }

    private mutating func select(_ number: Int) throws {
        guard number != database else { return }
        guard number < target.databaseCount else {
            throw ArchiveError(
                "The source uses database \(number), but this standby has only \(target.databaseCount). Raise `databases` or `cluster-databases`."
            )
        }
        database = number
        try add(["SELECT", number], in: number)
    }
}
