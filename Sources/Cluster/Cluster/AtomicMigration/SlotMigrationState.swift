// The steps of an atomic slot migration, and the messages that lead from one to the next.
//
// The names are those of Valkey 9, as CLUSTER GETSLOTMIGRATIONS shows them.

/// A message of `CLUSTER SYNCSLOTS` between the two nodes of a migration.
public enum SlotMigrationMessage: String, CaseIterable, Sendable {
    /// A heartbeat: the sender is still alive.
    case acknowledgement = "ACK"
    /// The source has sent all keys. From now on, it sends their changes.
    case snapshotEnd = "SNAPSHOT-EOF"
    /// The target has all keys, and wants the source to pause client writes.
    case pauseRequest = "REQUEST-PAUSE"
    /// The source has paused client writes. It has sent all changes before this message.
    case pause = "PAUSED"
    /// The target wants to own the slots.
    case ownershipRequest = "REQUEST-FAILOVER"
    /// The source allows the target to take the slots, and keeps client writes paused meanwhile.
    case ownershipGrant = "FAILOVER-GRANTED"

    /// Parses the name of a message, ignoring case.
    public init?(word: String) { self.init(rawValue: word.uppercased()) }
}

public enum SlotMigrationState: String, CaseIterable, Sendable {
    // On the source
    case connecting
    case readsAuthenticationReply = "reading-auth-response"
    case readsReply = "reading-establish-response"
    case waitsForSnapshot = "waiting-to-snapshot"
    case sendsSnapshot = "snapshotting"
    case sendsChanges = "replicating"
    case waitsForPause = "waiting-to-pause"
    case isPaused = "failover-paused"

    // On the target
    case waitsForSource = "waiting-for-ack"
    case receivesSnapshot = "receiving-snapshot"
    case receivesChanges = "waiting-for-paused"
    case requestsOwnership = "failover-requested"
    case cleansUp = "cleaning-up"
    /// The node is a replica of the target, or loads the target's append-only file.
    case followsPrimary = "occurring-on-primary"

    // On both
    case isGranted = "failover-granted"
    case succeeded = "success"
    case cancelled
    case failed

    public var isFinal: Bool { self == .succeeded || self == .cancelled || self == .failed }

    /// The state after a message from the other node. Nil if the message is not allowed in this state; the migration
    /// must then fail.
    public func after(_ message: SlotMigrationMessage) -> SlotMigrationState? {
        switch (self, message) {
        case (.waitsForSource, .acknowledgement): .receivesSnapshot
        case (_, .acknowledgement): self
        case (.receivesSnapshot, .snapshotEnd): .receivesChanges
        case (.receivesChanges, .pause): .requestsOwnership
        case (.requestsOwnership, .ownershipGrant): .isGranted
        case (.sendsChanges, .pauseRequest): .waitsForPause
        case (.isPaused, .ownershipRequest): .isGranted
        default: nil
        }
    }
}

/// The end of a migration, as the target tells its replicas: `STATE state NAME name [MESSAGE text]`.
public struct SlotMigrationResult: Equatable, Sendable {
    public let name: NodeID
    public let state: SlotMigrationState
    public let message: String

    /// Nil while the migration is running.
    public init?(_ notice: MigrationNotice) {
        guard let result = notice.result else { return nil }
        (name, state, message) = (notice.name, result, "")
    }

    /// Nil: the words are not valid.
    public init?(_ words: [String]) {
        guard words.count == 4 || words.count == 6, words[0].uppercased() == "STATE", words[2].uppercased() == "NAME",
            let state = SlotMigrationState(rawValue: words[1].lowercased()), state.isFinal, let name = NodeID(words[3])
        else { return nil }
        (self.name, self.state, message) = (name, state, words.count == 6 ? words[5] : "")
    }
}
