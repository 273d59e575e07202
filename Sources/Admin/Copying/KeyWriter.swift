// Sends writes to the owners of their keys in pipelines, and follows failovers and moves of the cluster.

internal import ApusCluster
internal import ApusProtocol
internal import Glibc

struct Key: Hashable, Sendable {
    let database: Int
    let name: [UInt8]

    var slot: Int { name.withBytes(hashSlot) }
}

/// Memory: has its own connections. Thread: one.
final class KeyWriter {
    /// A write that may fail without harm. Its key is reported in `doubtfulKeys` if its reply does not pass.
    typealias Check = @Sendable (Reply) -> Bool

    private struct Write {
        let key: Key
        let request: Request
        let check: Check?
    }

    /// The keys that may differ from their source. The caller empties the set.
    var doubtfulKeys: Set<Key> = []

    private let cluster: RemoteCluster
    private var primaries: [Survey.Node] = []
    /// An index into `primaries` for each slot.
    private var owners = [Int](repeating: 0, count: slotCount)
    private var writes: [Write] = []
    private var byteCount = 0

    private static let batchLimits = (writes: 4000, bytes: 4 << 20)
    /// After these errors, a write has not run, and may succeed later.
    private static let passingErrors = ["MOVED", "ASK", "TRYAGAIN", "CLUSTERDOWN", "LOADING", "READONLY", "NOREPLICAS"]

    init(entry: NodeAddress, _ access: Access) throws {
        cluster = RemoteCluster(entry: entry, access)
        try findOwners()
    }

    /// - Parameter expiry: in Unix milliseconds.
    func restore(_ key: Key, _ payload: [UInt8], expiry: Int64?) throws {
        try write(["RESTORE", key.name, expiry.map { max(1, $0) } ?? 0, payload, "REPLACE", "ABSTTL"], to: key)
    }

    /// - Parameter check: nil for a write that must succeed, and that has the same effect if it runs twice.
    func write(_ request: Request, to key: Key, check: Check? = nil) throws {
        if writes.last?.key.database ?? key.database != key.database { try flush() }
        writes.append(Write(key: key, request: request, check: check))
        byteCount += request.words.reduce(0) { $0 + $1.count }
        if writes.count >= Self.batchLimits.writes || byteCount >= Self.batchLimits.bytes { try flush() }
    }

    /// Runs a command on all primaries, after the writes so far.
    func callAllPrimaries(
        _ request: Request,
        in database: Int = 0,
        ignoring isHarmless: (String) -> Bool = { _ in false }
    ) throws {
        try flush()
        for primary in primaries {
            let connection = try cluster.connection(to: primary)
            try connection.select(database)
            let reply = try connection.pipeline([request])[0]
            if reply.error.map(isHarmless) != true { _ = try connection.checked(reply, of: request) }
        }
    }

    /// Returns when all writes so far have been answered.
    func flush() throws {
        byteCount = 0
        var failure: (any Error)?
        _ = try poll(forSeconds: 60) {
            if failure.take() != nil { try? findOwners() }
            for (owner, share) in Dictionary(grouping: exchange(&writes, with: []), by: { owners[$0.key.slot] }) {
                if let reason = try send(share, to: primaries[owner]) { failure = reason }
            }
            return writes.isEmpty
        }
        if !writes.isEmpty, let failure { throw failure }
    }

    /// Returns the reason if some writes were not done. Those that may be repeated are in `writes` again.
    private func send(_ share: [Write], to node: Survey.Node) throws -> AdminError? {
        let replies: [Reply]
        do {
            let connection = try cluster.connection(to: node)
            try connection.select(forCopy: share[0].key.database)
            replies = try connection.pipeline(share.map(\.request))
        } catch let error as AdminError where error.cause == .connection {
            share.forEach(repeatLater)
            return error
        }
        var failure: AdminError?
        for (write, reply) in zip(share, replies) {
            guard let error = reply.error else {
                if write.check?(reply) == false { doubtfulKeys.insert(write.key) }
                continue
            }
            let name = String(decoding: write.key.name.prefix(100), as: UTF8.self)
            let refusal = AdminError("\(node.address) refuses the key \"\(name)\": \(error)")
            let isPassing = Self.passingErrors.contains(where: error.hasPrefix)
            guard isPassing || write.check != nil else { throw refusal }
            if isPassing { failure = refusal }
            repeatLater(write)
        }
        return failure
    }

    private func repeatLater(_ write: Write) {
        if write.check == nil { writes.append(write) } else { doubtfulKeys.insert(write.key) }
    }

    private func findOwners() throws {
        let survey = try cluster.survey()
        guard !survey.owners.isEmpty else { throw AdminError("No node owns a slot.") }
        primaries = survey.nodes.filter { $0.isPrimary && ($0.isUp || !$0.line.slots.isEmpty) }
        owners = [Int](repeating: 0, count: slotCount)
        for (index, primary) in primaries.enumerated() {
            for slot in primary.line.slots { owners[slot] = index }
        }
    }
}

extension Connection {
    /// Selects a database that the keys of a backup or an import need.
    func select(forCopy database: Int) throws {
        do { try select(database) } catch let error as AdminError where error.cause == .other {
            throw AdminError(
                "The data have keys in database \(database), which \(address) lacks. See `cluster-databases`."
            )
        }
    }
}
