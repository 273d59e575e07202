// Sends requests to the owners of their keys in pipelines, and follows failovers and moves of the cluster.

internal import ApusCluster
internal import ApusLink
internal import ApusPersistence
internal import ApusProtocol
internal import Glibc

struct Key: Hashable, Sendable, CustomStringConvertible {
    /// Its number in the target of the copy.
    let database: Int
    let name: [UInt8]

    var description: String { "\"\(String(decoding: name.prefix(100), as: UTF8.self))\"" }

    func slot(by placement: Placement) -> Int { name.withBytes { placement.slot(of: $0, in: database) } }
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

    private(set) var placement = Placement.spread

    private let cluster: RemoteCluster
    private var primaries: [Survey.Node] = []
    /// An index into `primaries` for each slot.
    private var owners = [Int](repeating: 0, count: slotCount)
    private var writes: [Write] = []
    private var byteCount = 0

    private static let batchLimits = (writes: 4000, bytes: 4 << 20)

    init(entry: NodeAddress, _ access: Access) throws {
        cluster = RemoteCluster(entry: entry, access)
        try findOwners()
    }

    func restore(_ stored: StoredKey) throws {
        let expiry = stored.expiry.map { max(1, $0) } ?? 0
        try write(["RESTORE", stored.key.name, expiry, stored.payload, "REPLACE", "ABSTTL"], to: stored.key)
        if stored.isBlessed { try write(Request(words: Blessing.command(for: stored.key.name)), to: stored.key) }
    }

    /// Returns those of `keys` that exist, and whose flag of BLESS is not that of their source.
    func keysWithOtherFlag(among keys: [StoredKey]) throws -> [Key] {
        guard !keys.isEmpty else { return [] }
        return zip(keys, try read(keys.map(\.key)) { [["BLESS", "GET", $0]] })
            .filter { $1[0].error == nil && $1[0].elements.isEmpty == $0.isBlessed }.map(\.0.key)
    }

    /// Sends the same reads for each key, and returns their replies. Errors are replies, unless they may pass.
    func read(_ keys: [Key], _ requests: (_ name: [UInt8]) -> [Request]) throws -> [[Reply]] {
        try ask(keys) { requests(keys[$0].name) }
    }

    /// Like `read`, but `requests` gets an index into `keys`. It must return the same number of requests for each.
    func ask(_ keys: [Key], _ requests: (_ index: Int) -> [Request]) throws -> [[Reply]] {
        struct Place: Hashable { let owner: Int, database: Int }
        var answers = [[Reply]?](repeating: nil, count: keys.count)
        try repeatWhilePassing {
            var failure: AdminError?
            let open = keys.indices.filter { answers[$0] == nil }
            let shares = Dictionary(grouping: open) {
                Place(owner: owners[keys[$0].slot(by: placement)], database: keys[$0].database)
            }
            for (place, share) in shares {
                let connection = try cluster.connection(to: primaries[place.owner])
                try connection.select(forCopy: place.database)
                let replies = try connection.pipeline(share.flatMap(requests))
                for (index, replies) in zip(share, replies.chunks(of: replies.count / share.count)) {
                    let refusal = replies.compactMap(\.error).first(where: Redirection.allowsRetry)
                    if let refusal {
                        failure = AdminError("\(connection.address) refuses the key \(keys[index]): \(refusal)")
                    } else {
                        answers[index] = Array(replies)
                    }
                }
            }
            return failure
        }
        return answers.compactMap { $0 }
    }

    /// - Parameter check: nil for a write that must succeed, and that has the same effect if it runs twice.
    func write(_ request: Request, to key: Key, check: Check? = nil) throws {
        if writes.last?.key.database ?? key.database != key.database { try flush() }
        writes.append(Write(key: key, request: request, check: check))
        byteCount += request.words.reduce(0) { $0 + $1.count }
        if writes.count >= Self.batchLimits.writes || byteCount >= Self.batchLimits.bytes { try flush() }
    }

    /// Runs a command on all owners of slots, after the writes so far. It may run twice on one.
    func callAllPrimaries(
        _ request: Request,
        in database: Int = 0,
        ignoring isHarmless: (String) -> Bool = { _ in false }
    ) throws {
        try flush()
        var asked: Survey?
        try repeatWhilePassing {
            // A shard that has got slots meanwhile may have missed the command.
            while case let survey = try findOwners(), asked?.hasSameOwners(as: survey) != true {
                for primary in primaries {
                    let connection = try cluster.connection(to: primary)
                    try connection.select(database)
                    let reply = try connection.pipeline([request])[0]
                    guard let error = reply.error, !isHarmless(error) else { continue }
                    guard Redirection.allowsRetry(after: error) else {
                        _ = try connection.checked(reply, of: request)
                        continue
                    }
                    return AdminError("\(primary.address) refuses \(request.title): \(error)")
                }
                asked = survey
            }
            return nil
        }
    }

    func dropIndexes() throws { try cluster.dropIndexes(on: primaries) }

    /// Returns when all writes so far have been answered.
    func flush() throws {
        byteCount = 0
        try repeatWhilePassing {
            var failure: AdminError?
            let shares = Dictionary(grouping: exchange(&writes, with: [])) { owners[$0.key.slot(by: placement)] }
            for (owner, share) in shares {
                if let reason = try send(share, to: primaries[owner]) { failure = reason }
            }
            if failure != nil, writes.isEmpty { _ = try? findOwners() }
            return writes.isEmpty ? nil : failure
        }
    }

    /// Repeats an attempt with the present owners for up to a minute, as long as it returns a failure or loses a connection.
    private func repeatWhilePassing(_ attempt: () throws -> AdminError?) throws {
        var failure: AdminError?
        _ = try poll(forSeconds: 60) {
            if failure != nil { _ = try? findOwners() }
            do { failure = try attempt() } catch let error as AdminError where error.cause == .connection {
                failure = error
            }
            return failure == nil
        }
        if let failure { throw failure }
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
            // The key has expired since its RESTORE, unless that must be repeated.
            if write.check == nil, error == Blessing.missingKeyError {
                if failure != nil { repeatLater(write) }
                continue
            }
            let refusal = AdminError("\(node.address) refuses the key \(write.key): \(error)")
            let isPassing = Redirection.allowsRetry(after: error)
            guard isPassing || write.check != nil else { throw refusal }
            if isPassing { failure = refusal }
            repeatLater(write)
        }
        return failure
    }

    private func repeatLater(_ write: Write) {
        if write.check == nil { writes.append(write) } else { doubtfulKeys.insert(write.key) }
    }

    @discardableResult private func findOwners() throws -> Survey {
        let survey = try cluster.survey()
        guard !survey.owners.isEmpty else { throw AdminError("No node owns a slot.") }
        placement = survey.placement
        // A primary that was replaced may still claim its slots, but with a lesser epoch.
        primaries = survey.owners.sorted { $0.line.epoch < $1.line.epoch }
        owners = [Int](repeating: 0, count: slotCount)
        for (index, primary) in primaries.enumerated() {
            for slot in primary.line.slots { owners[slot] = index }
        }
        return survey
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
