// Lets a command wait for its values on the disk before it begins, while its worker serves other clients.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol
internal import Synchronization

/// Thread: the worker's.
final class Fetcher {
    /// The values that are loaded for the next requests of one session. They stay in memory until these have run.
    private final class DiskWait {
        var fetches: [any ColdFetch] = []
        let countdown: Countdown
        let lease: ReadBudget.Lease
        /// How often the same request has waited.
        var attemptCount = 0
        /// The session's `commandCount` after the last of these requests.
        var lastCommand: Int64 = 0
        var hasReadAhead = false
        var isStale = false

        init(_ countdown: Countdown, _ lease: ReadBudget.Lease) { (self.countdown, self.lease) = (countdown, lease) }

        func add(_ fetch: any ColdFetch) {
            fetches.append(fetch)
            countdown.left.add(1, ordering: .relaxed)
            fetch.whenEnded(countdown.step)
        }
    }

    /// Resumes a session after its last read. Thread: any.
    private final class Countdown: Sendable {
        let left = Atomic(0)
        private let inbox: Mailbox<Message>
        let sessionID: Int64

        init(_ inbox: Mailbox<Message>, _ sessionID: Int64) { (self.inbox, self.sessionID) = (inbox, sessionID) }

        var isRunning: Bool { left.load(ordering: .acquiring) > 0 }

        @Sendable func step() {
            guard left.subtract(1, ordering: .acquiringAndReleasing).newValue == 0 else { return }
            inbox.post(.performWithoutKeys { [self] in if !isRunning { $0.resumePostponed(sessionID, for: .disk) } })
        }
    }

    @safe private unowned(unsafe) let executor: Executor
    private let partitions: Partitions
    private var waits: [Int64: DiskWait] = [:]
    /// The values of a replaced wait, until the next read-ahead has taken those that are still needed.
    private var formerFetches: [any ColdFetch] = []
    private let requests = RequestBatch()

    /// If values of a command have left for the disk during so many of its waits, none may leave during the next.
    private static let mostAttempts = 2
    /// The memory of a read beside its record.
    private static let bytesPerFetch = 256
    private static let requestsAhead: Int64 = 1024
    private static let bytesAhead = 1 << 20

    init(_ executor: Executor) { (self.executor, partitions) = (executor, executor.core.partitions) }

    /// One command may read so many bytes, even if `maxmemory` is less.
    static func commandByteLimit(_ memory: MemoryBudget) -> Int { max(memory.coolingLimit ?? .max, 256 << 20) }

    /// The partitions of the work must be locked.
    func verdict(on work: WorkUnit) -> Verdict {
        let (id, values) = (work.session.id, work.coldValues(on: executor))
        guard !values.isEmpty else { return .run }
        if executor.origin.isClient, values.count > 1, isTooLarge(values) {
            return .refuse(
                CommandRefusal(
                    .outOfMemory,
                    "OOM The values of this command are larger than maxmemory. Use fewer keys at a time."
                )
            )
        }
        let former = waits[id]
        if former?.countdown.isRunning == true { return .postpone(.disk) }
        let byteCount = values.reduce(0) { $0 + ($1.holder.isOnDisk ? $1.plainBytes + Self.bytesPerFetch : 0) }
        guard byteCount > 0 else { return .run }
        let memory = executor.core.memory
        let lease = ReadBudget.Lease(of: memory.reads, memoryLimit: memory.coolingLimit ?? .max)
        // A request that an earlier wait has covered has had its turn. One that waits for its turn holds nothing.
        if executor.origin.isClient, work.session.commandCount >= former?.lastCommand ?? 0, !lease.allows(byteCount) {
            waits[id] = nil
            return .postpone(.busy)
        }
        let needed = values.compactMap { $0.holder.fetch($0.body, for: id, isAhead: false) }
        guard !needed.isEmpty else { return .run }
        let isComplete = needed.allSatisfy(\.hasEnded)
        if isComplete, executor.origin.respectsMemoryLimit, let failure = needed.lazy.compactMap(\.failure).first {
            waits[id] = nil
            return .refuse(CommandRefusal(.failingDisk, "IOERR A value cannot be read from tier-dir: \(failure)"))
        }
        guard !isComplete else {
            if isOverdue(work.session) { waits[id] = nil }
            former?.attemptCount = 0
            withExtendedLifetime(needed) { thawValues(of: work) }
            return .run
        }
        let wait = DiskWait(Countdown(executor.core.inboxes[executor.index], id), lease)
        lease.take(byteCount)
        needed.forEach(wait.add)
        (wait.attemptCount, wait.lastCommand) = ((former?.attemptCount ?? 0) + 1, Int64(work.session.commandCount) + 1)
        if wait.attemptCount > Self.mostAttempts { lease.holdValuesBack() }
        formerFetches = former?.fetches ?? []
        waits[id] = wait
        return .postpone(.disk)
    }

    /// Whether no value may leave for the disk until the session's request has run.
    func isOverdue(_ session: Session) -> Bool { waits[session.id]?.attemptCount ?? 0 > Self.mostAttempts }

    /// A command has all its values in memory at once. It may name a key many times.
    private func isTooLarge(_ values: [ColdValue]) -> Bool {
        let limit = Self.commandByteLimit(executor.core.memory)
        guard values.reduce(0, { $0 + $1.plainBytes }) > limit else { return false }
        let sizes = Dictionary(values.map { (unsafe UInt(bitPattern: $0.body.base), $0.plainBytes) }) { $1 }
        return sizes.values.reduce(0, +) > limit
    }

    /// The keys that a transaction across shards now reserves stay hot, so that its commit cannot fail or wait.
    private func thawValues(of work: WorkUnit) {
        let call = executor.call
        work.forEachKey(selected: call.database, of: partitions, isIndexed: call.isIndexed) { key, database in
            if call.hold.covers(slot: key.slot) { call.keyspace(of: key).thaw(key, in: database) }
        }
    }

    /// Returns the bytes that it reads; nil if the budget has no room for them.
    private func fetchAhead(_ key: Key, in database: Int, of keyspace: Keyspace, for wait: DiskWait) -> Int? {
        guard let cold = keyspace.storedEntry(of: key, in: database)?.cold, cold.holder.isOnDisk else { return 0 }
        guard wait.lease.allowsAhead(cold.plainBytes) else { return nil }
        guard let fetch = cold.holder.fetch(cold.body, for: wait.countdown.sessionID, isAhead: true) else { return 0 }
        wait.add(fetch)
        wait.lease.take(cold.plainBytes + Self.bytesPerFetch)
        return cold.plainBytes
    }

    // MARK: Reading ahead

    /// - Parameter input: the requests after the one that waits.
    func readAhead(_ input: Bytes, for session: Session) {
        defer { formerFetches = [] }
        guard let wait = waits[session.id], !exchange(&wait.hasReadAhead, with: true) else { return }
        var (offset, database, bytesLeft) = (0, executor.call.database, Self.bytesAhead)
        var partial = PartialRequest()
        let limit = wait.lastCommand + Self.requestsAhead
        while wait.lastCommand < limit, offset < input.count {
            let (end, stop) = requests.fill(
                from: input,
                at: offset,
                limits: executor.requestLimits(of: session),
                partial: &partial
            )
            for index in 0..<requests.count where bytesLeft > 0 {
                wait.lastCommand += 1
                guard requests[index].count > 0,
                    let command = executor.table(of: session).command(for: requests[index]),
                    command.arity.allows(requests[index].count)
                else { continue }
                command.forEachKey(
                    in: requests[index],
                    selected: &database,
                    of: partitions,
                    onlyValues: true,
                    isIndexed: executor.call.isIndexed
                ) {
                    key,
                    database in
                    if bytesLeft > 0 { bytesLeft -= fetchInAnyPartition(key, in: database, for: wait) ?? bytesLeft }
                }
                // This request may lack values, for which it must take its turn.
                if bytesLeft <= 0 { wait.lastCommand -= 1 }
            }
            guard stop == .more, bytesLeft > 0 else { return }
            offset = end
        }
    }

    private func fetchInAnyPartition(_ key: Key, in database: Int, for wait: DiskWait) -> Int? {
        if executor.call.hold.covers(slot: key.slot) {
            return fetchAhead(key, in: database, of: executor.call.keyspace(of: key), for: wait)
        }
        guard
            let hold = partitions.tryTake(
                .only(partitions.partition(ofSlot: key.slot)),
                at: executor.unixNow,
                spins: true
            )
        else { return 0 }
        return hold.withKeyspace(ofSlot: key.slot) { fetchAhead(key, in: database, of: $0, for: wait) }
    }

    // MARK: Letting go

    func runDidEnd(of session: Session) {
        guard !waits.isEmpty, let wait = waits[session.id] else { return }
        // A request that is postponed for another reason must not hold values back for long.
        if !isOverdue(session) { wait.isStale = false }
        if session.commandCount >= wait.lastCommand { waits[session.id] = nil }
    }

    /// Drops the values of sessions that have not used them for a tick, for example because they were closed.
    func removeStaleWaits() {
        formerFetches = []
        waits = waits.filter { $1.countdown.isRunning || !exchange(&$1.isStale, with: true) }
    }
}

extension WorkUnit {
    /// The cold values that the work reads, as far as their partitions are locked.
    func coldValues(on executor: Executor) -> [ColdValue] {
        var (call, values) = (executor.call, [ColdValue]())
        forEachKey(selected: call.database, of: executor.core.partitions, isIndexed: call.isIndexed) { key, database in
            guard call.hold.covers(slot: key.slot),
                let cold = call.keyspace(of: key).storedEntry(of: key, in: database)?.cold
            else { return }
            values.append(cold)
        }
        return values
    }

    /// Visits the declared keys with their databases.
    ///
    /// - Parameter onlyValues: whether to skip the commands that read no value.
    /// - Parameter isIndexed: whether an index reads the value again after a change of its expiry.
    func forEachKey(
        selected: Int,
        of partitions: Partitions,
        onlyValues: Bool = true,
        isIndexed: (Key, Int) -> Bool = { _, _ in false },
        _ visit: (Key, Int) -> Void
    ) {
        var database = selected
        guard case .part(let part) = kind else {
            return forEachCommand {
                $0.forEachKey(
                    in: $1,
                    selected: &database,
                    of: partitions,
                    onlyValues: onlyValues,
                    isIndexed: isIndexed,
                    visit
                )
            }
        }
        // The keys of a command that runs on another node are copied, whatever it does with them.
        for (statements, onlyValues) in [(part.statements, onlyValues), (part.remoteStatements, false)] {
            for statement in statements {
                database = statement.database
                statement.command.forEachKey(
                    in: statement.words.arguments,
                    selected: &database,
                    of: partitions,
                    onlyValues: onlyValues,
                    isIndexed: isIndexed,
                    visit
                )
            }
        }
    }
}

extension Command {
    /// - Parameter selected: is changed by a call of SELECT.
    fileprivate func forEachKey(
        in arguments: Arguments,
        selected: inout Int,
        of partitions: Partitions,
        onlyValues: Bool,
        isIndexed: (Key, Int) -> Bool,
        _ visit: (Key, Int) -> Void
    ) {
        if traits.contains(.selectsDatabase), let number = parseInteger(arguments[1]),
            (0..<Int64(partitions.databaseCount)).contains(number)
        {
            selected = Int(number)
        }
        let visitsAll = !onlyValues || readsValues(arguments)
        // Among the commands that read no value, these are EXPIRE and its relatives.
        guard visitsAll || flags.contains(.write) && !flags.contains(.denyoom) && keyRange.isSingle else { return }
        forEachKey(in: arguments, selected: selected, databaseCount: partitions.databaseCount) {
            let key = partitions.key(arguments[$0], in: $1)
            if visitsAll || isIndexed(key, $1) { visit(key, $1) }
        }
    }
}

extension Call {
    fileprivate func isIndexed(_ key: Key, in database: Int) -> Bool {
        hold.covers(slot: key.slot)
            && keyspace(of: key).observers.contains { $0.readsValue(of: key.bytes, in: database) }
    }
}
