// The reasons why a slot migration fails.

internal import ApusCluster

/// The reason why a migration failed, as CLUSTER GETSLOTMIGRATIONS shows it.
struct SlotMigrationFailure: Error {
    let message: String

    init(_ message: String) { self.message = message }

    static let command = SlotMigrationFailure(
        "Failed to process command during slot migration. Check logs for more information"
    )
    static let transition = SlotMigrationFailure("Unexpected state machine transition")
    static let unknownMessage = SlotMigrationFailure("Unknown SYNCSLOTS subcommand used")
    static let silence = SlotMigrationFailure("Timed out after too long with no interaction")
    static let lostSlots = SlotMigrationFailure("Slots are no longer owned by source node")
    static let unconfirmed = SlotMigrationFailure("The replicas or the disk did not confirm the keys in time")
    static let down = SlotMigrationFailure("The target cannot serve the slots: its cluster state is fail")
    static let cancelledOffer = SlotMigrationFailure("The target did not get a majority for the slots in time")
    static let lostTarget = SlotMigrationFailure(
        "Connection lost to target. Check CLUSTER GETSLOTMIGRATIONS on the target node for more information."
    )
    static let slowTarget = SlotMigrationFailure(
        "Too many changes waited for the target (client-output-buffer-limit replica)"
    )
    static let endlessChanges = SlotMigrationFailure("Sync buffer drain timeout")
    static let noDescriptors = SlotMigrationFailure(ClusterError.noDescriptors.text)
    static let lostSource = SlotMigrationFailure(
        "Connection lost to source. Check CLUSTER GETSLOTMIGRATIONS on the source node for more information."
    )
}
