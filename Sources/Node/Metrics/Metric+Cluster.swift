// The metrics about the cluster and its slot migrations. They are missing outside a cluster.

internal import ApusCluster
internal import ApusEngine
internal import ApusServer
internal import ApusSystem

extension Metric {
    static let cluster = MetricSection("Cluster") {
        gauge("cluster_enabled", "1 in cluster mode.") { $0.core.isClusterEnabled }.exported()

        series("redis_cluster_state", help: "1 while this node sees the cluster as up.") { $0.isClusterUp }
        series("redis_cluster_slots_assigned", help: "Slots with an owner.") { $0.cluster?.known.slotCount }
        series("redis_cluster_slots_ok", help: "Slots whose owner responds.") { $0.cluster?.healthySlotCount }
        series("redis_cluster_slots_pfail", help: "Slots whose owner is suspected.") { $0.cluster?.suspected.slotCount }
        series("redis_cluster_slots_fail", help: "Slots whose owner has failed.") { $0.cluster?.failed.slotCount }
        series("redis_cluster_known_nodes", help: "Known nodes, with this one.") { $0.cluster?.known.nodeCount }
        series("redis_cluster_nodes_pfail", help: "Nodes that this one suspects.") { $0.cluster?.suspected.nodeCount }
        series("redis_cluster_nodes_fail", help: "Nodes that have failed.") { $0.cluster?.failed.nodeCount }
        series("redis_cluster_size", help: "Primaries with slots.") { $0.cluster?.voting.nodeCount }
        series("redis_cluster_current_epoch", help: "The cluster's epoch.") { $0.cluster?.currentEpoch }
        series("redis_cluster_my_epoch", help: "The config epoch of this shard.") { $0.cluster?.ownEpoch }
        series("redis_cluster_messages_sent_total", .counter, help: "Messages sent on the bus.") {
            $0.cluster?.statistics.sent.reduce(0, &+)
        }
        series("redis_cluster_messages_received_total", .counter, help: "Messages received on the bus.") {
            $0.cluster?.statistics.received.reduce(0, &+)
        }
        series("redis_cluster_stats_bytes_sent", .counter, in: .bytes, help: "Sent on the bus.") {
            $0.cluster?.statistics.bytesSent
        }
        series("redis_cluster_stats_bytes_received", .counter, in: .bytes, help: "Received on the bus.") {
            $0.cluster?.statistics.bytesReceived
        }
        series("apus_cluster_slots_owned", help: "Slots that this node owns.") { $0.cluster?.ownSlotCount }
        series("apus_cluster_links_refused_total", .counter, help: "Bus links that lacked `cluster-secret`.") {
            $0.cluster?.statistics.refusedLinks
        }
        series("apus_cluster_members_with_other_secret", help: "Members that have shown another `cluster-secret`.") {
            $0.cluster?.membersWithOtherSecretCount
        }

        family("apus_slot_migrations", by: ["direction", "state"], help: "Entries of CLUSTER GETSLOTMIGRATIONS.") {
            $0.migrationCounts
        }
        perDirection("apus_slot_migration_slots", "Slots in running atomic migrations.") { $0.slots.count }
        perDirection("apus_slot_migration_unsent_bytes", in: .bytes, "Changes that running migrations must still send.")
        {
            $0.progress.unsentByteCount
        }
    }

    /// A sum over the running exports, and one over the running imports.
    private static func perDirection(
        _ name: String,
        in unit: Unit? = nil,
        _ help: String,
        read: @escaping @Sendable (SlotMigration) -> Int
    ) -> Metric {
        family(name, in: unit, by: ["direction"], help: help) { reading in
            reading.migrationsByDirection.map { direction, migrations in
                MetricSample(direction, value: migrations.filter { !$0.current.isFinal }.map(read).reduce(0, +))
            }
        }
    }
}

extension NodeReading {
    var isClusterUp: Bool? {
        guard core.isClusterEnabled else { return nil }
        return core.conditions.current.slotMap?.health == .ok && Clock.bootMilliseconds() < core.conditions.leaseEnd
    }

    fileprivate var migrationsByDirection: [(direction: String, migrations: [SlotMigration])] {
        guard core.isClusterEnabled else { return [] }
        let all = node.slotMigrations.all
        return [("export", all.filter(\.isExport)), ("import", all.filter { !$0.isExport })]
    }

    fileprivate var migrationCounts: [MetricSample] {
        migrationsByDirection.flatMap { direction, migrations in
            let states = migrations.map(\.current)
            let ended = SlotMigrationState.allCases.filter(\.isFinal).map { state in
                MetricSample(direction, state.rawValue, value: states.count { $0 == state })
            }
            return [MetricSample(direction, "running", value: states.count { !$0.isFinal })] + ended
        }
    }
}
