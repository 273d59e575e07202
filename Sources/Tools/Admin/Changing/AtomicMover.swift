// Lets a node hand over slots by atomic migration. The nodes do the work, so it goes on if this program is killed.

internal import ApusCluster
internal import ApusLink
internal import ApusProtocol

struct AtomicMover {
    /// Valkey 9 and Redis 8.4 have different commands and protocols.
    enum Dialect: CaseIterable {
        case valkey, redis

        var listing: Request {
            self == .valkey ? ["CLUSTER", "GETSLOTMIGRATIONS"] : ["CLUSTER", "MIGRATION", "STATUS", "ALL"]
        }
    }

    private let dialect: Dialect
    private let cluster: RemoteCluster
    private let source: Survey.Node

    /// Returns nil if the node has no atomic migration, or none that fits `target`.
    ///
    /// Apus has both dialects. The target's first one decides, so slots move key by key from Redis to Apus: the atomic
    /// migration of Redis 8.8.0 loses the writes of MSETEX.
    init?(_ cluster: RemoteCluster, _ node: Survey.Node, to target: Survey.Node? = nil) throws {
        func dialects(of member: Survey.Node) throws -> [Dialect] {
            let replies = try cluster.connection(to: member).pipeline(Dialect.allCases.map(\.listing))
            return zip(Dialect.allCases, replies).filter { $1.error == nil }.map(\.0)
        }
        let own = try dialects(of: node)
        guard let shared = try (target.map(dialects) ?? own).first, own.contains(shared) else { return nil }
        (self.cluster, source, dialect) = (cluster, node, shared)
    }

    /// Whether the node takes part in a migration.
    var isBusy: Bool { get throws { try jobs(of: source).contains { !Self.hasEnded($0) } } }

    /// Returns nil when the target owns the slots, and otherwise the reason why it does not.
    func move(_ slots: SlotSet, to target: Survey.Node) throws -> String? {
        let bounds = slots.ranges.flatMap { [$0.lowerBound, $0.upperBound - 1] }
        let leader = dialect == .valkey ? source : target
        let request =
            dialect == .valkey
            ? Request(["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE"] + bounds + ["NODE", target.id])
            : Request(["CLUSTER", "MIGRATION", "IMPORT"] + bounds)
        // A node refuses while it cleans up after an earlier migration, or has not heard of the new owners.
        _ = try poll(forSeconds: 10) { try (jobs(of: source) + jobs(of: target)).allSatisfy(Self.hasEnded) }
        let earlier = Set(try jobs(of: leader).map(Self.name))
        let connection = try cluster.connection(to: leader)
        var reply = Reply.null
        _ = try poll(forSeconds: 5) {
            reply = try connection.pipeline([request])[0]
            return reply.error == nil || reply.errorKind == .noPermission
        }
        _ = try connection.checked(reply, of: request)

        var reason = ""
        _ = try poll(forSeconds: 24 * 3600) {
            guard let job = try jobs(of: leader).first(where: { !earlier.contains(Self.name($0)) }) else { return true }
            reason = (job["message"] ?? job["last_error"])?.text ?? ""
            // Redis repeats a failed migration without end.
            guard dialect == .redis, !reason.isEmpty, job["state"]?.text != "completed" else {
                return Self.hasEnded(job)
            }
            try connection.call("CLUSTER", "MIGRATION", "CANCEL", "ID", Self.name(job))
            return true
        }
        // The outcome is read from the owners, because a job may report a failure after its slots have moved.
        let hasMoved = try poll(forSeconds: reason.isEmpty ? 15 : 1) {
            try slots.subtracting(cluster.ask(target.address).line.slots).isEmpty
                && !cluster.ask(source.address).line.slots.overlaps(slots)
        }
        return hasMoved ? nil : reason
    }

    private func jobs(of node: Survey.Node) throws -> [[String: Reply]] {
        do { return try cluster.connection(to: node).call(dialect.listing).elements.map(\.fields) } catch let error
            as AdminError where error.refusal == .loading
        {
            // A source that has given its last slot away follows the target, and loads its data.
            return []
        }
    }

    private static func name(_ job: [String: Reply]) -> String { (job["name"] ?? job["id"])?.text ?? "" }

    private static func hasEnded(_ job: [String: Reply]) -> Bool {
        ["success", "failed", "cancelled", "completed", "canceled"].contains(job["state"]?.text ?? "")
    }
}
