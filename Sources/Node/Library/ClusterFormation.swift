// Joins new servers to a cluster, by the commands that an administrator would send.

internal import ApusProtocol

struct ClusterFormation {
    private let cluster: ApusCluster

    /// About a minute. Attempts are counted instead of the time, because other tasks may keep this one from running.
    private static let greatestAttemptCount = 3000

    init(_ cluster: ApusCluster) { self.cluster = cluster }

    func run() async throws {
        let (primaries, replicas, servers) = (cluster.primaries, cluster.replicas, cluster.servers)
        for server in servers where try await Self.isMember(server) {
            throw ApusError.startFailed("The directory already contains a cluster")
        }
        try await assignSlots()
        try await meet()
        try await wait(until: "all servers know each other", on: servers) { server in
            let nodes = try await Self.flags(of: server)
            return nodes.count == servers.count && nodes.allSatisfy { !$0.contains("handshake") }
        }
        for (index, replica) in replicas.enumerated() {
            let id = try await primaries[index / (replicas.count / primaries.count)].call("CLUSTER", "MYID")
            try await replica.call("CLUSTER", "REPLICATE", id.bytes ?? [])
        }
        try await wait(until: "the replicas are in sync", on: replicas) { server in
            try await Self.lines(of: server.call("INFO", "replication")).contains("master_link_status:up")
        }
        try await wait(until: "all servers agree on the slots", on: servers) { server in
            guard try await Self.lines(of: server.call("CLUSTER", "INFO")).contains("cluster_state:ok") else {
                return false
            }
            // Each range has its first slot, its last slot, and its servers.
            let ranges = try await server.call("CLUSTER", "SLOTS").array ?? []
            return ranges.reduce(0) { $0 + ($1.array?.count ?? 2) - 2 } == servers.count
        }
    }

    private func assignSlots() async throws {
        let count = cluster.primaries.count
        for (index, server) in cluster.servers.enumerated() {
            try await server.call("CLUSTER", "SET-CONFIG-EPOCH", index + 1)
            guard index < count else { continue }
            try await server.call(
                "CLUSTER",
                "ADDSLOTSRANGE",
                slotCount * index / count,
                slotCount * (index + 1) / count - 1
            )
        }
    }

    private func meet() async throws {
        for server in cluster.servers.dropFirst() {
            let busPort = try await server.call("CONFIG", "GET", "cluster-port").map?["cluster-port"]?.integer ?? 0
            try await cluster.primaries[0].call("CLUSTER", "MEET", server.address.host, server.address.port, busPort)
        }
    }

    private func wait(
        until goal: String,
        on servers: [ApusServer],
        _ isReached: (ApusServer) async throws -> Bool
    ) async throws {
        for server in servers {
            for attempt in 1... {
                if try await isReached(server) { break }
                guard attempt < Self.greatestAttemptCount else {
                    throw ApusError.startFailed("The time ran out before \(goal), at \(server.address)")
                }
                try await Task.sleep(for: .milliseconds(20))
            }
        }
    }

    /// Whether the files of `server` come from an earlier cluster.
    private static func isMember(_ server: ApusServer) async throws -> Bool {
        try await !lines(of: server.call("CLUSTER", "INFO")).contains("cluster_current_epoch:0")
    }

    /// Returns the flags of each node that `server` knows.
    private static func flags(of server: ApusServer) async throws -> [[Substring]] {
        try await lines(of: server.call("CLUSTER", "NODES")).map { line in
            line.split(separator: " ").dropFirst(2).first?.split(separator: ",") ?? []
        }
    }

    private static func lines(of reply: ApusReply) -> [Substring] {
        reply.string?.split(whereSeparator: \.isNewline) ?? []
    }
}
