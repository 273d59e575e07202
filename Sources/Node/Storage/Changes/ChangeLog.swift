// The change log: the changes of the data as commands, in one order. Replicas read it, each at its own offset, and the
// append-only file gets its changes through it.
//
// Its bytes are the stream of the replication protocol. The offset of a byte is the number of bytes before it. Blocks of
// the log are freed when they are older than the backlog and no replica needs them.

package import ApusCluster
package import ApusCommands
package import ApusEngine
internal import ApusLogFormat
internal import ApusPersistence
package import ApusProtocol
internal import ApusSystem
internal import Synchronization

/// Thread: any. Its lock is taken after those of partitions, and before that of the append-only file's buffer.
package final class ChangeLog: ChangeRecorder, Sendable {
    package enum Reading {
        /// Bytes of a block, to be sent next.
        case part(ChangeBlock, Range<Int>)
        case nothingNew
        /// The log does not have this offset any more.
        case lost
    }

    private let file: AppendOnlyFile
    private unowned let host: any StorageHost
    private let isMigrating = Atomic<Bool>(false)
    /// Set during DEBUG LOADAOF. Replicas and the targets of moves have these changes already.
    let isReplayingOwnFile = Atomic(false)
    private let state = Mutex(State())
    private let endCounter = Atomic<Int64>(0)
    private let lastChange = Atomic<Int64>(0)
    private let lastDataChange = Atomic<Int64>(0)
    /// The workers that send changes to replicas, as bits.
    private let readingWorkerBits = Atomic<UInt64>(0)

    private static let blockByteCount = 64 << 10

    init(_ file: AppendOnlyFile, _ host: any StorageHost) { (self.file, self.host) = (file, host) }

    /// The offset after the last byte.
    package var endOffset: Int64 { endCounter.load(ordering: .acquiring) }
    /// The offset after the last change of the data, without later messages such as PING. On a replica, these messages
    /// count as changes.
    package var lastChangeOffset: Int64 { lastChange.load(ordering: .acquiring) }
    /// The same without the changes of caches.
    package var lastDataChangeOffset: Int64 { lastDataChange.load(ordering: .acquiring) }
    package var history: ReplicationHistory { state.withLock { $0.history } }
    package var readingWorkers: UInt64 { readingWorkerBits.load(ordering: .relaxed) }

    /// Whether the log is kept for replicas, and the offset of its oldest byte.
    package var backlog: (isKept: Bool, start: Int64, byteCount: Int) {
        state.withLock { ($0.isKept, $0.blocks.first?.start ?? $0.end, $0.backlogByteCount) }
    }

    /// The memory of the log in bytes: of the backlog, and of older blocks that slow replicas need.
    package var memory: (backlog: Int, slowReplicas: Int) {
        state.withLock { state in
            let backlogStart = state.end - Int64(state.backlogByteCount)
            let old = state.blocks.reduce(0) { $0 + ($1.end <= backlogStart ? $1.capacity : 0) }
            return (state.blocks.reduce(-old) { $0 + $1.capacity }, old)
        }
    }

    /// The lag of the slowest replica as a fraction of `State.limit`. Above 1, the replica is dropped when the next
    /// block begins.
    package var pressure: Double {
        state.withLock { Double($0.end - ($0.readers.values.min() ?? $0.end)) / Double($0.limit) }
    }

    /// The bytes that each of these replicas has yet to get. Those that the log has dropped are left out.
    package func lags(of ids: [Int64]) -> [Int64] {
        state.withLock { state in ids.compactMap { state.readers[$0] }.map { state.end - $0 } }
    }

    /// The lag at which a replica is dropped, in bytes.
    package var lagLimit: Int { state.withLock { $0.limit } }

    /// Whether the end of the log matches the data when a worker has locked all partitions. On a replica, the first
    /// worker logs commands only after it has unlocked their partitions.
    package func hasExactEnd(for executor: Executor) -> Bool {
        executor.index == 0 || !executor.core.conditions.current.isReplica
    }

    /// The database that the stream has selected.
    package var selectedDatabase: Int { state.withLock { $0.database } }

    /// The position from which this node asks a primary to continue. The history is nil if this node needs a snapshot.
    package var resumePosition: (history: String?, offset: Int64) {
        state.withLock { ($0.isKept ? $0.history.resumeID(at: $0.end) : nil, $0.end) }
    }

    var filedID: String { state.withLock { $0.filedID } }

    /// Whether this primary has an archive, and has logged nothing since its promotion or its start.
    package var awaitsFirstMark: Bool { state.withLock { $0.marker != nil && $0.end == $0.history.previousEnd } }

    // MARK: Appending

    package var isMovingSlots: Bool { isMigrating.load(ordering: .relaxed) }

    package func movingKeys(ofSpanning command: Bytes, in database: Int) -> [KeyName] {
        host.movingKeys(ofSpanning: command, in: database)
    }

    package func record(_ effects: Effects) { record(effects, caches: nil) }
    package func record(ofCaches effects: Effects) { record(effects, caches: effects.databases) }

    /// - Parameter caches: the databases of the effects, if the worker takes all of them for caches.
    private func record(_ effects: Effects, caches: DatabaseMask?) {
        guard !isReplayingOwnFile.load(ordering: .relaxed) else { return }
        if isMovingSlots { host.recordForMigrations(effects) }
        if let (database, bytes) = effects.singleCommand, !AOFFormat.isRule(bytes) {
            let change = Changes(bytes: bytes, firstDatabase: database, lastDatabase: database)
            return record(change, inFile: change, caches: caches)
        }
        let group = ChangeGroup(effects, for: .replicas)
        guard !effects.areForAll || group.hasRule else { return record(group, caches: caches) }
        var saved = ChangeGroup(effects, for: .file)
        saved.nameFormat()
        group.withChanges { changes in saved.withChanges { record(changes, inFile: $0, caches: caches) } }
        guard effects.hidesChange else { return }
        state.withLock { state in
            // An extraction warns of it, if the next timeline is not due yet.
            guard state.unlogged.note(), state.isKept, !state.followsPrimary, state.marker != nil else { return }
            markIfDue(&state)
            append(UnloggedChanges.command, to: &state)
        }
        breakTimelineIfDue()
    }

    func record(_ group: ChangeGroup, caches: DatabaseMask? = nil) {
        group.withChanges { record($0, inFile: $0, caches: caches) }
    }

    /// Appends `replicated` for the replicas, and `saved` to the append-only file.
    private func record(_ replicated: Changes, inFile saved: Changes, caches: DatabaseMask?) {
        state.withLock { state in
            if state.isKept, !state.followsPrimary, !replicated.bytes.isEmpty {
                if state.marker != nil { markIfDue(&state) }
                if state.mustSelect || state.database != replicated.firstDatabase {
                    append(ChangeGroup.select(replicated.firstDatabase), to: &state)
                }
                append(replicated.bytes, to: &state)
                (state.database, state.mustSelect) = (replicated.lastDatabase, false)
                noteChange(endingAt: state.end, isOfCaches: caches?.isSubset(of: state.caches) == true)
            }
            if state.isFileOn, !saved.bytes.isEmpty { file.record(saved, endingAt: state.position) }
        }
    }

    private func noteChange(endingAt offset: Int64, isOfCaches: Bool = false) {
        lastChange.store(offset, ordering: .releasing)
        if !isOfCaches { lastDataChange.store(offset, ordering: .releasing) }
    }

    /// Notes the present position in the append-only file. Since the last change, replicas may have got a PING.
    func markPosition() {
        state.withLock { state in
            guard state.isFileOn, let position = state.position else { return }
            filePositionRecord(endingAt: position, &state)
            file.mark(position)
        }
    }

    /// Notes the position of a replica in the append-only file. All commands that have run must be in the log.
    package func markReceivedPosition() {
        state.withLock { state in
            guard state.isFileOn, state.followsPrimary else { return }
            let position = AOFPosition(history: state.filedID, offset: state.end, database: state.database)
            if state.filing.mayOweRecord { filePositionRecord(endingAt: position, &state) }
            file.mark(position)
        }
    }

    /// Appends a command for the replicas only, such as PING, unless the log is not kept or follows a primary.
    package func append(command: String...) { append(words: command) }
    package func append(words: [String]) { _ = append(message: ChangeGroup.command(words)) }

    /// Appends REPLCONF GETACK in the same way, and returns the offset after it.
    package func appendQuestion() -> Int64 { append(message: Self.question) }

    private static let question = ChangeGroup.command(["REPLCONF", "GETACK", "*"])

    private func append(message: [UInt8]) -> Int64 {
        state.withLock { state in
            guard state.isKept, !state.followsPrimary else { return state.end }
            markIfDue(&state)
            append(message, to: &state)
            return state.end
        }
    }

    /// Appends complete commands of the primary's stream.
    ///
    /// - Parameter database: the database that the stream has selected after them.
    package func append(received bytes: Bytes, selected database: Int) {
        state.withLock { state in
            append(bytes, to: &state)
            state.database = database
            noteChange(endingAt: state.end)
        }
    }

    private func append(_ bytes: [UInt8], to state: inout State) { bytes.withBytes { append($0, to: &state) } }

    private func append(_ bytes: Bytes, to state: inout State) {
        var rest = bytes
        let start = state.end
        while state.isKept, !rest.isEmpty {
            guard let block = state.blocks.last, block.count < block.capacity else {
                // A replica that is too far behind is removed from the readers. Its worker then closes the connection.
                // The present change does not count, because a single one may exceed the limit.
                state.readers = state.readers.filter { start - $0.value <= Int64(state.limit) }
                freeOldBlocks(&state)
                let byteCount = min(Self.blockByteCount, state.backlogByteCount)
                let block = ChangeBlock(at: state.end, byteCount: byteCount)
                state.blocks.append(block)
                state.marker?.didAdd(block)
                continue
            }
            let count = min(rest.count, block.capacity - block.count)
            block.append(rest[0..<count])
            state.end += Int64(count)
            rest = rest[count..<rest.count]
        }
        state.end += Int64(rest.count)
        endCounter.store(state.end, ordering: .releasing)
    }

    private func freeOldBlocks(_ state: inout State) {
        let backlogStart = state.end - Int64(state.backlogByteCount)
        let needed = min(backlogStart, state.readers.values.min() ?? .max)
        let old = state.blocks.prefix { $0.end <= needed }.count
        if old > 0 { state.blocks.removeFirst(old) }
    }

    // MARK: The position of the data

    /// The offset is 0 while no log is kept.
    package var position: DataPosition {
        state.withLock { DataPosition(shard: $0.filing.shard, timeline: $0.timeline, offset: $0.isKept ? $0.end : 0) }
    }

    /// The data are those of this shard from now on.
    package func adopt(shard: ShardID?) {
        state.withLock { state in
            (state.filing.shard, state.filing.mayOweRecord) = (shard, true)
            // A record without a position would cost a replica its partial resynchronization after a restart.
            if !state.followsPrimary || shard == nil { filePositionRecord(endingAt: state.position, &state) }
        }
    }

    private func filePositionRecord(endingAt position: AOFPosition?, _ state: inout State) {
        state.filing.mayOweRecord = false
        guard state.isFileOn, let record = state.filing.takeRecord(timeline: state.timeline, history: state.filedID)
        else { return }
        ChangeGroup.command([Array("PING".utf8), record.encoded]).withBytes {
            file.record(Changes(bytes: $0, firstDatabase: 0, lastDatabase: 0), endingAt: position)
        }
    }

    // MARK: Marks

    package var marker: (any ChangeMarker)? { state.withLock { $0.marker } }

    package var isArchived: Bool { marker != nil }

    /// Called before a snapshot gets its name. A restart must not find changes in it that the archive lacks.
    func secureArchive(_ wait: ArchiveWait) {
        guard let marker else { return }
        if wait == .unbounded { marker.save(wait) }
        marker.sync(wait)
    }

    /// The former marker gets a last chance for a mark.
    package func setMarker(_ marker: (any ChangeMarker)?) {
        state.withLock { state in
            if state.isKept, !state.followsPrimary { markIfDue(&state) }
            state.marker = marker
            if !state.followsPrimary { state.unlogged.clear() }
            marker?.didJump(from: state.end, to: state.end)
            if let block = state.blocks.last { marker?.didAdd(block) }
        }
    }

    /// Appends a mark although nothing changes.
    package func markIfDue() { state.withLock { if $0.isKept, !$0.followsPrimary { markIfDue(&$0) } } }

    /// Runs `body` while nothing can be appended.
    package func withEnd<Result: Sendable>(_ body: (Int64, ReplicationHistory) -> Result) -> Result {
        state.withLock { body($0.end, $0.history) }
    }

    package func follow(record: Bytes) {
        switch LogRecord.Kind(of: record) {
        case .unloggedChange: noteLocalChange()
        case .mark:
            let marker = state.withLock { state in
                state.filing.mayOweRecord = true
                return state.marker
            }
            marker?.follow(record: record)
        default: break
        }
    }

    package func willRecordFlush() { marker?.willRecordFlush() }
    package func advanceTime() { marker?.advanceTime() }

    @inline(never)
    private func markIfDue(_ state: inout State) {
        guard let marker = state.marker, marker.isDue else { return }
        append(marker.mark(at: state.end, in: state.history, database: state.database), to: &state)
        if let record = state.settingsRecord { append(ChangeGroup.command([Array("PING".utf8), record]), to: &state) }
        filePositionRecord(endingAt: state.position, &state)
    }

    /// The record that a base needs; nil without an archive.
    var settingsRecord: [UInt8]? { state.withLock { $0.marker == nil ? nil : $0.settingsRecord } }

    func adopt(_ settings: ReplaySettings) {
        let record = settings.record
        // The next change then gets a mark, even within the same step of the clock.
        state.withLock { if exchange(&$0.settingsRecord, with: record) != record { $0.marker?.didBeginSnapshot() } }
    }

    // MARK: Changes outside the log

    var hasUnloggedChanges: Bool { state.withLock { $0.unlogged.exist } }

    /// The data and the log have parted. A primary ends its timeline now, and a replica when it is promoted.
    package func noteUnloggedChange() {
        state.withLock { if $0.followsPrimary { noteLocalChange(&$0) } else { breakTimeline(&$0) } }
    }

    /// A file has replaced the data. A replica that is further behind would replay changes that this node has discarded.
    package func noteReload() {
        state.withLock { $0.reloadOffset = $0.end }
        noteUnloggedChange()
    }

    package func noteLocalChange() { state.withLock { if $0.followsPrimary { noteLocalChange(&$0) } } }

    /// The loaded files have changes that their history lacks. The role of this node is still open.
    func restoreUnloggedChanges() {
        state.withLock { state in
            state.unlogged.note()
            detachMarker(state)
        }
    }

    /// Ends the timeline if scripts have hidden changes from the replicas, unless it has done so recently.
    package func breakTimelineIfDue() {
        state.withLock { state in
            // A node that has logged nothing in its own history may still become a replica.
            guard state.marker != nil, !state.followsPrimary, state.end != state.history.previousEnd,
                state.unlogged.takeTurn(at: Clock.steadyMilliseconds())
            else { return }
            breakTimeline(&state)
        }
    }

    private func noteLocalChange(_ state: inout State) { if state.unlogged.note() { noteUnloggedChangeInFile(state) } }

    private func noteUnloggedChangeInFile(_ state: State) {
        guard state.isFileOn, state.marker != nil else { return }
        UnloggedChanges.command.withBytes {
            file.record(Changes(bytes: $0, firstDatabase: 0, lastDatabase: 0), endingAt: state.position)
        }
    }

    private func breakTimeline(_ state: inout State) {
        guard state.isKept, state.marker != nil else { return }
        markIfDue(&state)
        append(UnloggedChanges.command, to: &state)
        noteUnloggedChangeInFile(state)
        detachMarker(state)
        state.unlogged.clear()
        state.mustSelect = true
        markIfDue(&state)
    }

    /// Makes the next bytes begin a timeline without a parent.
    private func detachMarker(_ state: State) {
        state.marker?.didChangeOutsideLog(at: state.end, isPromotion: false)
        resumeMarker(state)
    }

    private func resumeMarker(_ state: State) {
        if let block = state.blocks.last { state.marker?.didAdd(block) }
        state.marker?.didBeginSnapshot()
    }

    // MARK: Reading

    /// Adds a replica that needs everything from `offset` on.
    package func addReader(_ id: Int64, from offset: Int64, worker: Int) {
        state.withLock { $0.readers[id] = offset }
        readingWorkerBits.bitwiseOr(1 << UInt64(worker & 63), ordering: .relaxed)
    }

    /// Adds a replica that has everything before `offset` of the stream with the replication ID `history`.
    ///
    /// - Returns: the current replication ID; nil if the replica needs a snapshot instead.
    package func addReader(_ id: Int64, continuing history: String, from offset: Int64, worker: Int) -> String? {
        let present = state.withLock { state -> String? in
            let start = max(state.blocks.first?.start ?? state.end, state.reloadOffset)
            guard state.isKept, state.history.continues(history, from: offset), offset >= start, offset <= state.end
            else { return nil }
            state.readers[id] = offset
            return state.history.id
        }
        if present != nil { readingWorkerBits.bitwiseOr(1 << UInt64(worker & 63), ordering: .relaxed) }
        return present
    }

    package func removeReader(_ id: Int64) {
        state.withLock { if $0.readers.removeValue(forKey: id) != nil { freeOldBlocks(&$0) } }
    }

    /// Whether the log still has everything that a replica needs.
    package func hasReader(_ id: Int64) -> Bool { state.withLock { $0.readers[id] != nil } }

    /// Returns the next bytes for a replica that has everything before `offset`.
    package func read(from offset: Int64, by id: Int64) -> Reading {
        guard offset < endOffset else { return .nothingNew }
        return state.withLock { state in
            guard state.readers.updateValue(offset, forKey: id) != nil else {
                state.readers[id] = nil
                return .lost
            }
            guard let first = state.blocks.first, (first.start..<state.end).contains(offset) else { return .lost }
            let block = state.block(containing: offset)
            return .part(block, Int(offset - block.start)..<block.count)
        }
    }

    // MARK: Histories

    /// Begins to keep changes for replicas, if it does not do so yet. All partitions must be locked.
    package func keep(_ executor: Executor) {
        let isFirst = state.withLock { state in
            defer { state.isKept = true }
            // Changes before this moment were not counted, so the old replication ID must not be used again.
            if !state.isKept, !state.followsPrimary { state.history = ReplicationHistory() }
            return !state.isKept
        }
        if isFirst { executor.record(to: self) }
    }

    /// Makes the next change begin with SELECT, because a new replica does not know the selected database.
    package func selectAgain() {
        state.withLock { state in
            state.mustSelect = true
            state.marker?.didBeginSnapshot()
        }
    }

    /// Changes the replication ID, so that replicas need a snapshot.
    ///
    /// - Parameter isIntact: whether the log still gives the data, so that an archive can continue it.
    package func renameHistory(isIntact: Bool = false) {
        state.withLock { state in
            let former = exchange(&state.history, with: ReplicationHistory())
            if isIntact { state.marker?.didRename(former, to: state.history) }
        }
    }

    /// Forgets all changes and the history. All partitions must be locked.
    package func forget(_ executor: Executor) {
        let isNeeded = state.withLock { state in
            (state.isKept, state.blocks, state.history) = (false, [], ReplicationHistory())
            state.marker?.didJump(from: state.end, to: state.end)
            (state.readers, state.followsPrimary) = ([:], false)
            return state.isNeeded
        }
        if !isNeeded { executor.record(to: nil) }
    }

    /// Continues the history of a primary at `offset`. All partitions must be locked.
    ///
    /// - Parameters:
    ///   - branchOffset: where the history of the primary leaves that of this node; 0 if the primary has not said so.
    ///   - snapshot: after a full resynchronization, the facts of its file.
    package func follow(
        _ id: String,
        at offset: Int64,
        branchOffset: Int64 = 0,
        snapshot: LoadingStatus?,
        _ executor: Executor
    ) {
        state.withLock { state in
            if snapshot != nil || state.end != offset { state.marker?.didJump(from: state.end, to: offset) }
            state.filing.mayOweRecord = true
            if let snapshot {
                (state.blocks, state.history, state.reloadOffset) = ([], ReplicationHistory(id: id), 0)
                (state.readers, state.database) = ([:], snapshot.streamDatabase)
                state.unlogged.clear()
                if snapshot.position.offset == offset { state.marker?.didCopy(snapshot.position, in: state.history) }
            } else {
                // Clients may have written to this replica while it connected. Their changes are then in the log where
                // those of the primary belong.
                if state.end != offset {
                    (state.blocks, state.readers) = ([], [:])
                    state.unlogged.note()
                }
                if id != state.history.id {
                    state.branch(to: state.history.continued(as: id, at: offset, branchOffset: branchOffset))
                    state.marker?.didBranch(at: offset)
                }
            }
            (state.end, state.isKept, state.followsPrimary) = (offset, true, true)
        }
        endCounter.store(offset, ordering: .releasing)
        noteChange(endingAt: offset)
        executor.record(to: self)
    }

    /// Continues at the replication ID and offset of a loaded file. All partitions must be locked.
    func restore(_ id: String, at offset: Int64, selected database: Int, _ executor: Executor) {
        state.withLock { state in
            state.history = ReplicationHistory(id: id).branched(at: offset)
            (state.blocks, state.end, state.isKept, state.database) = ([], offset, true, database)
            state.mustSelect = true
        }
        endCounter.store(offset, ordering: .releasing)
        noteChange(endingAt: offset)
        executor.record(to: self)
    }

    /// Switches to a new replication ID, because this node has become a primary. All partitions must be locked.
    package func lead() {
        state.withLock { state in
            guard state.followsPrimary else { return }
            state.branch(to: state.history.branched(at: state.end))
            (state.followsPrimary, state.mustSelect) = (false, true)
            if state.filing.hasNewShard { filePositionRecord(endingAt: state.position, &state) }
            guard state.unlogged.exist else { return }
            state.marker?.didChangeOutsideLog(at: state.end, isPromotion: true)
            resumeMarker(state)
            // The other replicas do not have these changes.
            if state.marker != nil { append(UnloggedChanges.command, to: &state) }
            state.unlogged.clear()
        }
    }

    // MARK: Settings

    /// Switches the append-only file on or off. All partitions must be locked.
    package func recordToFile(_ isOn: Bool, _ executor: Executor) {
        let isNeeded = state.withLock { state in
            state.isFileOn = isOn
            // The file begins with a base, which has the record.
            _ = state.filing.takeRecord(timeline: state.timeline, history: state.filedID)
            return state.isNeeded
        }
        executor.record(to: isNeeded ? self : nil)
    }

    /// Notes that a slot migration begins or ends, because it needs the changes. All partitions must be locked.
    package func migrationsDidChange(by change: Int, _ executor: Executor) {
        let (count, isNeeded) = state.withLock { state in
            state.migrationCount += change
            return (state.migrationCount, state.isNeeded)
        }
        isMigrating.store(count > 0, ordering: .relaxed)
        executor.record(to: isNeeded ? self : nil)
    }

    /// If a database stops being a cache, all earlier changes count as changes of data.
    package func setCaches(_ caches: DatabaseMask) {
        state.withLock { state in
            if !exchange(&state.caches, with: caches).isSubset(of: caches) { noteChange(endingAt: lastChangeOffset) }
        }
    }

    func setLimits(backlogByteCount: Int, replicaLimit: Int) {
        state.withLock { state in
            state.backlogByteCount = backlogByteCount
            // A replica may lag by at least the size of the backlog.
            state.limit = replicaLimit == 0 ? .max : max(replicaLimit, backlogByteCount)
            freeOldBlocks(&state)
        }
    }
}
