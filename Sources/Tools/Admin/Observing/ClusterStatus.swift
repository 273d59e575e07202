// The figures of a survey that operators watch, by shard.

internal import ApusCluster
internal import ApusProtocol

package struct ClusterStatus: Sendable, Encodable {
    package struct Node: Sendable, Encodable {
        package let id: String
        package let address: String
        package let role: String
        /// `ok`, `loading`, `refusing` (writes), `syncing`, `unlinked` or `down`.
        package let health: String
        package let zone: String
        package let product: String
        /// These four are nil for a node that is down.
        package let keys: Int?
        package let memoryBytes: Int?
        package let commandsPerSecond: Int?
        package let clients: Int?
        /// How far a replica is behind its primary; nil for a primary, and if it is not known.
        package let lagBytes: Int?
    }

    package struct Shard: Sendable, Encodable {
        package let slotCount: Int
        /// The first and the last slot of each range.
        package let slots: [[Int]]
        /// The primary is first.
        package let nodes: [Node]
    }

    /// The sums of all primaries.
    package struct ColdValues: Encodable, Sendable {
        package let hotBytes: Int
        package let packedBytes: Int
        package let tieredBytes: Int
        package let neverCold: NeverColdValues?
        /// The share of reads that have needed the disk, from 0 to 1.
        package let diskShare: Double

        fileprivate init?(_ owners: [Survey.Node]) {
            func sum(_ name: String) -> Int { owners.reduce(0) { $0 + $1.info.number(name) } }
            guard sum("cold_values_enabled") > 0 else { return nil }
            (hotBytes, packedBytes, tieredBytes) = (sum("hot_bytes"), sum("packed_bytes"), sum("tiered_bytes"))
            neverCold = NeverColdValues(owners)
            diskShare = Double(sum("tier_reads")) / Double(max(1, sum("tier_reads"), sum("keyspace_hits")))
        }
    }
    package struct Archive: Encodable, Sendable {
        /// The age of the newest time that can be restored; nil if a shard does not know it.
        package let ageSeconds: Double?
    }

    package struct Standby: Encodable, Sendable {
        package let role: String
        package let source: String
        /// Nil until the first copy is complete.
        package let lagSeconds: Double?
        package let error: String?

        init?(_ owners: [Survey.Node]) {
            let all = owners.map(\.info).filter { !["", "none"].contains($0["standby_role"]) }
            guard let first = all.first else { return nil }
            (role, source) = (first["standby_role"], first["standby_source"])
            lagSeconds = all.compactMap { Double($0["standby_lag_ms"]) }.max().map { $0 / 1000 }
            error = all.map { $0["standby_error"] }.first { !$0.isEmpty }
        }
    }

    /// `ok` if all nodes that answer serve all slots and take writes, else `fail`.
    package let state: String
    package let coveredSlots: Int
    package let keys: Int
    package let shards: [Shard]
    package let databases: [DatabaseStatus]
    package let findings: [Finding]
    package let autopilot: AutopilotReport?
    /// Nil if no primary has an archive.
    package let archive: Archive?
    /// Nil if the cluster takes writes.
    package let standby: Standby?
    /// Nil if no primary packs or tiers values.
    package let coldValues: ColdValues?

    package init(_ examination: Examination) {
        let (survey, refusing) = (examination.survey, examination.refusing)
        coveredSlots = slotCount - survey.uncoveredSlots.count
        let isServing =
            survey.witnesses.allSatisfy { $0.clusterInfo["cluster_state"] == "ok" } && survey.owners.allSatisfy(\.isUp)
        state = isServing && refusing.isEmpty && coveredSlots == slotCount ? "ok" : "fail"
        keys = survey.keyCount
        databases = DatabaseStatus.all(in: survey)
        findings = examination.findings
        autopilot = examination.autopilot
        coldValues = ColdValues(survey.owners)
        standby = Standby(survey.owners)
        let ages = survey.owners.compactMap {
            $0.info["archive_age_ms"].isEmpty ? nil : Double($0.info.number("archive_age_ms")) / 1000
        }
        archive =
            survey.owners.contains { $0.info["archive_enabled"] == "1" }
            ? Archive(ageSeconds: ages.count == survey.owners.count ? ages.max() : nil) : nil
        // A replica whose primary is unknown, or is a replica for the moment, is shown as a shard of its own.
        let heads = survey.nodes.filter { $0.line.primary.flatMap { survey[$0] }?.isPrimary != true }
        func firstSlot(_ node: Survey.Node) -> Int { node.line.slots.ranges.first?.lowerBound ?? slotCount }
        shards = heads.sorted { (firstSlot($0), $0.address) < (firstSlot($1), $1.address) }.map { head in
            let replicas = head.isPrimary ? survey.replicas(of: head.id) : []
            return Shard(
                slotCount: head.line.slots.count,
                slots: head.line.slots.ranges.map { [$0.lowerBound, $0.upperBound - 1] },
                nodes: [Node(head, primary: nil, isRefusing: refusing.contains(head.id))]
                    + replicas.map { Node($0, primary: head) }
            )
        }
    }
}

extension ClusterStatus.Node {
    fileprivate init(_ node: Survey.Node, primary: Survey.Node?, isRefusing: Bool = false) {
        (id, address, role) = (node.id.description, node.address.description, node.isPrimary ? "primary" : "replica")
        (zone, product, keys) = (node.zone, node.info.product, node.isUp ? node.info.keyCount : nil)
        func figure(_ name: String) -> Int? { node.isUp ? node.info.number(name) : nil }
        (memoryBytes, clients) = (figure("used_memory"), figure("connected_clients"))
        commandsPerSecond = figure("instantaneous_ops_per_sec")
        lagBytes = primary.flatMap { $0.isUp && node.isLinked ? max(0, $0.offset - node.offset) : nil }
        health =
            if !node.isUp { "down" } else if node.info["loading"] == "1" {
                "loading"
            } else if isRefusing { "refusing" } else if node.isPrimary || node.isLinked {
                "ok"
            } else if node.info["master_sync_in_progress"] == "1" {
                "syncing"
            } else { "unlinked" }
    }
}
