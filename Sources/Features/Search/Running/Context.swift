// The way from a running query to the documents, which only a worker can read.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusScatterGather
internal import ApusSystem
internal import Glibc

struct Context {
    typealias Filler = (inout Row, StoredDocument) throws -> Void

    enum Place {
        /// The call has locked all partitions.
        case worker(Call, mayLeave: Bool)
        case thread(Core, worker: Int, _ isCurrent: @Sendable () -> Bool)
    }

    let place: Place
    let budget: Budget
    let isJSON: Bool
    let scope: Scope
    /// Whether no other shard adds rows.
    let hasAllDocuments: Bool
    /// Whether the node has answered for its own slots already.
    let isSupplement: Bool
    let paging: Paging

    /// Fills the rows from `start` on, and removes those whose keys are gone.
    func read(_ rows: inout [Row], from start: Int, _ fill: @escaping Filler) throws {
        guard start < rows.count else { return }
        var reading = Reading(
            rest: rows[start...],
            done: Array(rows[..<start]),
            isJSON: isJSON,
            fill: fill,
            budget: budget
        )
        rows = []
        switch place {
        case .worker(let call, let mayLeave):
            try budget.spend(150 * reading.rest.count)
            while !reading.rest.isEmpty {
                guard let byteCount = try reading.readNext(call, mayLeave ? .leave : .block) else {
                    throw mayLeave ? SearchError.takesLong : SearchError.isBusy
                }
                try budget.spend(byteCount / 8)
            }
        case .thread(let core, let worker, let isCurrent):
            let shared = UnsafeTransfer(reading)
            while !shared.value.rest.isEmpty {
                try budget.checkTime()
                guard shared.value.window.running == nil else {
                    usleep(100)
                    continue
                }
                try Self.readSlice(shared, core, worker: worker, isCurrent)
            }
            reading = shared.value
            budget.release(reading.window.byteCount)
        }
        rows = reading.done
    }

    private static func readSlice(
        _ shared: UnsafeTransfer<Reading>,
        _ core: Core,
        worker: Int,
        _ isCurrent: @escaping @Sendable () -> Bool
    ) throws {
        let result: Result<Bool, SearchError> = awaitResult { finish in
            core.post(
                .perform { executor in
                    var result = Result<Bool, SearchError>.success(true)
                    executor.withPartitions(executor.core.partitions.all) {
                        result =
                            isCurrent()
                            ? Result(of: { try shared.value.readSlice(executor.call) }) : .failure(.replaced)
                    }
                    finish(result)
                },
                to: worker
            )
        }
        if try !result.get() { usleep(1000) }
    }
}

private struct Reading {
    /// A query treats a document on the disk in one of these ways.
    enum DiskRule { case leave, fetch, block }

    /// A document that queries read often becomes hot. Beyond so many bytes at a time, they read temporary copies.
    private static let thawedByteLimit = 128 << 10

    var rest: ArraySlice<Row>
    var done: [Row]
    let isJSON: Bool
    let fill: Context.Filler
    /// The thread of the query waits while the worker uses it.
    let budget: Budget
    /// The documents of the next rows. They count for the budget.
    var window = FetchWindow<Void>()

    /// Returns false if it has stopped at a key whose value is lent.
    mutating func readSlice(_ call: Call) throws -> Bool {
        let deadline = Clock.monotonicNanoseconds() + Scheduler.sliceNanoseconds / 2
        while !rest.isEmpty, Clock.monotonicNanoseconds() < deadline {
            guard try readNext(call, .fetch) != nil else { return window.running != nil }
        }
        return true
    }

    /// Returns the size of the row; nil if a long command has borrowed the value, or if it must come from the disk.
    mutating func readNext(_ call: Call, _ rule: DiskRule) throws -> Int? {
        var row = rest[rest.startIndex]
        let name = row.key
        return try name.withBytes { name -> Int? in
            let key = call.key(of: name, in: 0)
            let keyspace = call.keyspace(of: key)
            var entry = keyspace.storedEntry(of: key, in: 0)
            guard entry?.isLent != true else { return nil }
            if let cold = entry?.cold {
                if cold.holder.isOnDisk, rule != .block {
                    guard rule == .fetch, try hasFetched(cold, call) else { return nil }
                }
                if keyspace.thawedBytes < Self.thawedByteLimit { keyspace.thaw(key, in: 0) }
                entry = keyspace.storedEntry(of: key, in: 0)
            }
            rest.removeFirst()
            let (fill, isJSON) = (fill, isJSON)
            func read(_ hot: Entry) throws -> Bool {
                guard let document = StoredDocument(hot, in: keyspace, isJSON: isJSON) else { return false }
                try fill(&row, document)
                return true
            }
            guard let entry, try keyspace.withValue(of: entry, read) else {
                // The key may live on in another shard, which has not counted it.
                if let map = call.executor.slotMap, !map.holds(key.slot) || map.migrationTarget(of: key.slot) != nil {
                    throw SearchError.slotsChanged
                }
                return 0
            }
            let byteCount = row.byteCount
            try budget.hold(byteCount)
            done.append(row)
            return byteCount
        }
    }

    /// Whether the document of the next row is in memory. If the window lacks it, a new window begins with this row.
    private mutating func hasFetched(_ cold: ColdValue, _ call: Call) throws -> Bool {
        let heldBytes = window.byteCount
        guard let fetch = window.fetch(cold, for: ()) else { return true }
        if window.byteCount > heldBytes {
            budget.release(heldBytes)
            window = FetchWindow()
            for row in rest.prefix(256) where !window.isFull {
                row.key.withBytes { name in
                    let key = call.key(of: name, in: 0)
                    if let next = call.keyspace(of: key).storedEntry(of: key, in: 0)?.cold {
                        window.fetch(next, for: ())
                    }
                }
            }
            try budget.hold(window.byteCount)
        }
        guard fetch.hasEnded else { return false }
        if let failure = fetch.failure { throw SearchError("IOERR A value cannot be read from tier-dir: \(failure)") }
        return true
    }
}
