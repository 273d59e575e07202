// The applier's way to the data of its own cluster or server: one connection, on which it is a client with all rights.

internal import ApusArchive
internal import ApusCluster
internal import ApusConfiguration
internal import ApusEngine
internal import ApusLink
internal import ApusProtocol
internal import ApusServer
internal import ApusStorage
internal import ApusSystem
internal import Glibc

/// Thread: one at a time.
final class LocalData {
    /// A failover in the standby must not cost the copy so far.
    static let patienceMilliseconds: Int64 = 40_000

    let node: Node
    /// Nil if the records must be read again.
    private var known: StandbyState?
    private var connection: BlockingLink?

    init(_ node: Node) { self.node = node }

    func forgetState() { known = nil }

    /// Waits for open batches, also for the batches of a former applier.
    func state() throws -> StandbyState {
        if let known { return known }
        if let map = node.core.conditions.current.slotMap {
            guard map.supports(.standby) else { throw ArchiveError("All members of a standby need Apus 1.3 or later.") }
            guard map.members.count == 1 || node.currentConfiguration.sharesSettings else {
                throw ArchiveError("A cluster needs cluster-secret or tls-cluster to be a standby.")
            }
            guard (0..<slotCount).allSatisfy({ map.owner(of: $0) != nil }) else {
                throw ArchiveError("Some slots of this cluster have no owner.")
            }
        }
        let state = try StandbyState(
            call("CLUSTER", "STANDBY-READ").elements.map { shard in
                guard let record = try shard[0].bytes?.withBytes({ try StandbyRecord($0) }) else {
                    throw MalformedMessage()
                }
                return (record, shard[1].integer ?? 0)
            }
        )
        known = state
        return state
    }

    func target(forSourceCluster isCluster: Bool) -> BatchTarget {
        let map = node.core.conditions.current.slotMap
        return BatchTarget(
            databaseCount: node.currentConfiguration.databaseCounts.usable,
            location: ArchiveLocation(node.currentConfiguration.archive.url),
            spreadsKeys: map != nil && !isCluster,
            placement: map?.placement ?? .spread,
            repeatsIndexCommands: map == nil && !isCluster
        )
    }

    // MARK: Batches

    /// Changes only the records.
    ///
    /// - Parameter skipsAhead: see `StandbyRecord`.
    func commit(skipsAhead: Bool = false, _ change: (inout StandbyState) -> Void) throws {
        try commit(StandbyBatch(after: state(), target(forSourceCluster: true)), skipsAhead: skipsAhead, change)
    }

    /// Runs a batch on all shards, or on none.
    ///
    /// - Parameter patienceMilliseconds: the batch is sent again for so long, if the records show that it has not run.
    func commit(
        _ batch: StandbyBatch,
        skipsAhead: Bool = false,
        patienceMilliseconds: Int64 = 0,
        _ change: (inout StandbyState) -> Void = { _ in }
    ) throws {
        var next = batch.next
        change(&next)
        let (record, deadline) = (
            next.record(skipsAhead: skipsAhead), Clock.steadyMilliseconds() + patienceMilliseconds
        )
        next.noteCommit()
        while case .failure(let error) = Result(catching: { try send(batch, record) }) {
            forgetState()
            guard Clock.steadyMilliseconds() < deadline, !node.lifecycle.hasEnded else { throw error }
            if let present = try? state() {
                guard present.isAligned, present.fault.isEmpty else { throw error }
                if (present.serial, present.progress) == (next.serial, next.progress) { return }
                guard present.serial < next.serial else { throw error }
            }
            usleep(200_000)
        }
        known = next
    }

    private func send(_ batch: StandbyBatch, _ record: StandbyRecord) throws {
        let replies = try exchange(count: batch.commandCount + 4) { link in
            for request in [["MULTI"], ["CLUSTER", "STANDBY-BATCH", record.encoded]] as [Request] {
                link.queue(request)
            }
            link.queue(batch.commands.unsent)
            for request in [["EXEC"], ["SELECT", 0]] as [Request] { link.queue(request) }
        }
        let results = replies[replies.count - 2].elements
        if let error = [replies, results].joined().lazy.compactMap(\.error).first {
            throw ArchiveError("A batch has failed: \(error)\(error.hasSuffix(".") ? "" : ".")")
        }
        guard results.count == batch.commandCount + 1 else { throw ArchiveError("A batch has got no replies.") }
    }

    // MARK: Commands

    @discardableResult
    func call(_ words: any RequestWord...) throws -> Reply { try call(Request(words)) }

    /// Throws if the reply is an error that is not `isHarmless`.
    @discardableResult
    func call(_ request: Request, isHarmless: (String) -> Bool = { _ in false }) throws -> Reply {
        let reply = try exchange(count: 1) { $0.queue(request) }[0]
        guard let error = reply.error, !isHarmless(error) else { return reply }
        throw ArchiveError("\(request.words.prefix(2).map(\.text).joined(separator: " ")) has failed here: \(error)")
    }

    /// Repeats a step that may be repeated, until a failover or a move in the standby must be over.
    ///
    /// Gives up if another applier has run a batch meanwhile. A late step would change the copy of that applier.
    func patiently(_ step: () throws -> Void) throws {
        let (serial, deadline) = (try state().serial, Clock.steadyMilliseconds() + Self.patienceMilliseconds)
        var result = Result(catching: step)
        while case .failure(let error) = result {
            guard Clock.steadyMilliseconds() < deadline, !node.lifecycle.hasEnded else { throw error }
            usleep(200_000)
            forgetState()
            guard let present = try? state() else { continue }
            guard present.serial == serial else { throw error }
            result = Result(catching: step)
        }
    }

    private func exchange(count: Int, _ queue: (Link) -> Void) throws -> [Reply] {
        let connection =
            try self.connection.take() ?? BlockingLink(Link(node.connectApplier()), timeoutMilliseconds: 3_600_000)
        queue(connection.link)
        var replies: [Reply] = []
        do throws(LinkError) {
            while replies.count < count {
                if let reply = try connection.link.takeReply() {
                    replies.append(reply)
                } else {
                    try connection.receive()
                }
            }
        } catch {
            throw ArchiveError("The node has closed the connection of its applier.")
        }
        self.connection = connection
        return replies
    }

    // MARK: Settings

    /// Sets `standby-of` on all present and future members. Outside of a cluster, the record alone decides.
    func announce(source url: String) throws {
        if node.currentConfiguration.sharesSettings { try call("CONFIG", "SET", StandbySettings.sourceDirective, url) }
    }

    /// The databases that change must be empty.
    func adopt(_ placement: Placement) throws {
        guard let map = node.core.conditions.current.slotMap, map.placement != placement else { return }
        try call("CONFIG", "SET", Directive.placementName, "\(DatabaseRanges(placement.databases))")
    }

    /// Gives the replicas a moment to get the last batch. With a write quorum, enough of them have it.
    func waitForReplicas() throws {
        guard node.currentConfiguration.replicaWriteQuorum == 0, case let count = node.replication.replicas.count,
            count > 0
        else { return }
        try call("WAIT", count, 500)
    }

    /// Replaces the RDB files, from which a crash would bring the former role back.
    func saveRoleSoon() throws {
        let configuration = node.currentConfiguration
        guard !configuration.isAppendOnly, needsRDBFile else { return }
        // The finding `failed-save` reports a failure.
        try call(["BGSAVE", "SCHEDULE"]) { _ in true }
    }

    /// Lets a new role outlast a restart where no shared setting does that.
    func saveRole() throws {
        let configuration = node.currentConfiguration
        guard !configuration.sharesSettings else { return try saveRoleSoon() }
        // If the disk fails, the term in the archive still keeps the side from writing after a restart.
        if configuration.isAppendOnly {
            try call(["WAITAOF", 1, 0, 5000]) { _ in true }
        } else if needsRDBFile {
            try call(["SAVE"]) { _ in true }
        }
    }

    /// A server without persistence gets no file, because a restart would load it however old it is. A server without
    /// an archive needs a file to remember its role.
    private var needsRDBFile: Bool {
        let configuration = node.currentConfiguration
        return !configuration.savePoints.isEmpty
            || !configuration.sharesSettings
                && (configuration.archive.url.isEmpty || Files.size(configuration.dumpPath) > 0)
    }
}
