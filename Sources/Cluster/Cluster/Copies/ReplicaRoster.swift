// Tells the server which connections may copy this primary, and whose confirmations count for the write quorum.

/// A replica's words about itself, before it asks for data.
public struct ReplicaClaim: Equatable, Sendable {
    /// Nil for Redis, and for programs that are no nodes.
    public var id: NodeID?
    /// Nil unless the replica is a node of Apus that has runs.
    public var run: RunID?
    public var host: String
    /// The port on which it serves clients; 0 if it has named none.
    public var port: Int

    public init(id: NodeID?, run: RunID?, host: String, port: Int) {
        self.id = id
        self.run = run
        self.host = host
        self.port = port
    }
}

public struct ReplicaRoster: Equatable, Sendable {
    /// A replica that the cluster could elect.
    private struct Witness: Equatable, Sendable {
        let id: NodeID
        let run: RunID?
        /// The addresses of a replica that may not name its id; empty for Apus.
        let hosts: [String]
        let ports: [Int]
        /// See `separation(of:)`.
        let separation: Int

        func matches(_ claim: ReplicaClaim) -> Bool {
            guard let claimed = claim.id else { return hosts.contains(claim.host) && ports.contains(claim.port) }
            return claimed == id && claim.run == run
        }
    }

    /// The run of this node, which it names to its own primary.
    public private(set) var ownRun: RunID?
    /// The nodes that must not copy this one, because they may have the only data of their shard.
    private var barred: [NodeID] = []
    /// The members that have confirmed this node's role since its start.
    private var acquainted: Set<NodeID> = []
    private var witnesses: [Witness] = []
    /// The replicas whose processes run only now and then.
    private var stalling: [NodeID] = []

    /// A roster that admits no node and counts none.
    public init() {}

    /// Whether a replica may synchronize. Any program may, but a node must be a member: it would discard its data, and a
    /// primary that does not know it may have gone back in time.
    public func admits(_ claim: ReplicaClaim) -> Bool {
        guard let id = claim.id else { return true }
        return !barred.contains(id) && (claim.run == nil || acquainted.contains(id))
    }

    public func isStalling(_ claim: ReplicaClaim) -> Bool { claim.id.map(stalling.contains) ?? false }

    /// Whether the replica is a member that could be elected.
    public func counts(_ claim: ReplicaClaim) -> Bool { witnesses.contains { $0.matches(claim) } }

    /// Whether the replica counts, and is not sick.
    public func isFit(_ claim: ReplicaClaim) -> Bool { separation(of: claim) ?? -1 >= 0 }

    /// Tells how unlikely a replica is to fail together with this node. Another zone counts more than another host.
    /// The number is negative for a sick replica.
    ///
    /// - Returns: nil unless the replica counts.
    public func separation(of claim: ReplicaClaim) -> Int? { witnesses.first { $0.matches(claim) }?.separation }

    /// Returns the offsets that count for the write quorum, greatest first. A member counts once.
    public func offsets(among confirmations: [(claim: ReplicaClaim, offset: Int64)]) -> [Int64] {
        var offsets: [Int64] = []
        offsets.reserveCapacity(witnesses.count)
        for witness in witnesses {
            var greatest: Int64?
            for index in confirmations.indices where witness.matches(confirmations[index].claim) {
                greatest = max(greatest ?? .min, confirmations[index].offset)
            }
            if let greatest { offsets.insert(greatest, at: offsets.firstIndex { $0 < greatest } ?? offsets.count) }
        }
        return offsets
    }
}

extension ReplicaRoster {
    /// It changes only with the `viewVersion`.
    init(_ restart: Restart, _ core: ClusterCore) {
        ownRun = core.standing.run
        barred = core.identity.formerMembers + restart.lateCopies
        let members = core.nodes.indices.filter { !core.standing.hasRestarted || core.nodes[$0].hasRecollected }
        acquainted = Set(members.map { core.nodes[$0].id })
        stalling = core.nodes.replicas(of: .myself).filter { core.nodes[$0].isStalling }.map { core.nodes[$0].id }
        witnesses = core.witnesses(of: .myself).filter { core.nodes[$0].bytesReceived != nil }.map { index in
            let node = core.nodes[index]
            let hosts = node.hasIdentity ? [] : [node.ip, node.inbound.map { core.links[$0].peerIP } ?? node.ip]
            let ports = [node.port, node.tlsPort].filter { $0 != 0 }.map(Int.init)
            let zones = [node, core.myself].map(\.announcement.availabilityZone)
            let isInOtherZone = !zones.contains("") && zones[0] != zones[1]
            let separation = node.isSick ? -2 : (isInOtherZone ? 2 : 0) + (node.ip == core.myself.ip ? 0 : 1)
            return Witness(id: node.id, run: node.presence.run, hosts: hosts, ports: ports, separation: separation)
        }
    }
}
