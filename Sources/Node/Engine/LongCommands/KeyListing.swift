// Runs KEYS on a large database in short steps, between which the worker serves its other clients.
//
// The reply has the keys of the moment at which the last step ends (`NameWalk`). If a flush, a swap or a change of the
// slot map comes between the steps, the keys are listed again in one piece.

internal import ApusCluster
internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

/// Thread: the client's worker, except for `makeReply`.
final class KeyListing: LongWork, @unchecked Sendable {
    let session: Session
    let command: Command
    private(set) var ticks: UInt64 = 0
    private let owned: OwnedArguments
    private let database: Int
    /// The gateway shows the slots that the map gives to this node. Otherwise, all but hidden ones are shown.
    private let followsMap: Bool
    private var slotMap: SlotMap?
    /// One for each partition.
    private var walks: [NameWalk] = []
    /// The partition of the next step.
    private var partition = 0
    /// The steady milliseconds since which the next step has found its partitions busy.
    private var busySince: Int64?
    private let reply = ReplyBuffer(capacity: 64)

    /// This many keys take about a tenth of a millisecond.
    private static let stepKeyCount = 1024
    /// After this time, a step makes its worker wait for the partitions, because it might never run otherwise.
    private static let patienceMilliseconds: Int64 = 1000

    /// All partitions must be locked.
    init(on executor: Executor, for session: Session) {
        self.session = session
        command = executor.call.command
        database = executor.call.database
        owned = OwnedArguments(copying: executor.call.arguments)
        followsMap = executor.isRouted && executor.isClusterEnabled
        reply.version = session.version
        reply.limit = executor.settings.replyByteLimit(of: session)
        makeWalks(executor)
        executor.keyspaceObserversDidChange()
    }

    var arguments: Arguments { owned.arguments }

    private func makeWalks(_ executor: Executor) {
        slotMap = executor.adopted.publishedSlotMap
        let present = followsMap ? (0..<slotCount).map { executor.presence(ofSlot: $0) != .absent } : nil
        let (owned, pattern) = (owned, KeyPattern(arguments[1]))
        walks = executor.call.keyspaces.map { keyspace in
            NameWalk(in: keyspace, database: database) { keyspace, slot in
                present?[slot] ?? !keyspace.isHidden(slot)
            } fits: { name in
                withExtendedLifetime(owned) { pattern.fits(name) }
            }
        }
    }

    /// Lets the worker take a step in its next turn.
    func schedule(on executor: Executor) { executor.core.post(.perform { self.step($0) }, to: executor.index) }

    private func step(_ executor: Executor) {
        let isLast = partition == walks.count || !isAwaited
        let set = isLast ? executor.core.partitions.all : .only(partition)
        func work() { timing(executor.core) { isLast ? endWalks(executor) : advance(executor.call) } }
        if !executor.tryWithPartitions(set, work) {
            let since = busySince ?? executor.now
            busySince = since
            guard executor.now - since >= Self.patienceMilliseconds else { return schedule(on: executor) }
            executor.withPartitions(set, work)
        }
        busySince = nil
        if isLast { finish(executor) } else { schedule(on: executor) }
    }

    private func advance(_ call: Call) {
        if walks[partition].advance(in: call.keyspace(ofSlot: partition), budget: Self.stepKeyCount) { partition += 1 }
    }

    /// All partitions must be locked.
    private func endWalks(_ executor: Executor) {
        let (keyspaces, now) = (executor.call.keyspaces, executor.call.now)
        for (keyspace, walk) in zip(keyspaces, walks) { walk.end(in: keyspace, at: now) }
        executor.keyspaceObserversDidChange()
        guard isAwaited else { return walks = [] }
        guard walks.contains(where: \.isOutdated) || slotMap !== executor.adopted.publishedSlotMap else { return }
        guard !executor.obstacles.contains(.loading) else { return reply.error(CommandRefusal.loading.text) }
        makeWalks(executor)
        for (keyspace, walk) in zip(keyspaces, walks) {
            _ = walk.advance(in: keyspace, budget: .max)
            walk.end(in: keyspace, at: now)
        }
    }

    private func finish(_ executor: Executor) {
        executor.host.startThread { [core = executor.core, worker = executor.index] in
            self.timing(core, self.makeReply)
            core.post(.perform { $0.deliver(self.reply, of: self) }, to: worker)
        }
    }

    /// Encodes and frees the names, which takes too long for the worker.
    private func makeReply() {
        defer { walks = [] }
        guard reply.isEmpty else { return }
        let opening = reply.openArray()
        var count = 0
        for walk in walks {
            walk.forEachName { name in
                reply.bulk(name)
                count += 1
            }
        }
        reply.closeArray(opening, count: count)
    }

    private func timing(_ core: Core, _ body: () -> Void) {
        let start = core.ticks.now()
        body()
        ticks &+= core.ticks.now().since(start)
    }

    /// Continues the running KEYS in steps.
    static func begin(on executor: Executor, for session: Session) -> Interruption {
        let listing = KeyListing(on: executor, for: session)
        executor.suspend(session, for: .longCommand(listing))
        listing.schedule(on: executor)
        return .suspended
    }
}
