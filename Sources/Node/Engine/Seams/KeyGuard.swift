// Lets a floor above withhold keys from commands, as the locks of transactions across shards do.

package import ApusCommands
package import ApusKeyspace
package import ApusProtocol

/// A node has one of each type. Thread: any worker, with the partitions of the keys locked.
package protocol KeyGuard: AnyObject, Sendable {
    init(_ context: KeyGuardContext)

    /// After `Postponement.lock`, the guard must resume the session, at the latest at `ShardAccess.lockDeadline`.
    func verdict(on work: WorkUnit, _ shard: ShardAccess) -> Verdict
    /// Answers for a command that takes no place in a queue.
    func withholdsKeys(of command: Command, _ arguments: Arguments, in database: Int, _ shard: ShardAccess) -> Bool
    /// Applies what `ShardAccess.log` has written to the primary's stream or a file. Returns false for other bytes.
    func replay(_ record: Bytes, at now: Int64) throws(CommandError) -> Bool
    /// No partition is locked.
    func sessionDidEnd(_ session: SessionAddress, at now: Int64)
}

extension KeyGuard {
    package func replay(_ record: Bytes, at now: Int64) throws(CommandError) -> Bool { false }
    package func sessionDidEnd(_ session: SessionAddress, at now: Int64) {}
}

extension Core {
    package func keyGuard<Guard: KeyGuard>(_ type: Guard.Type) -> Guard {
        for case let keyGuard as Guard in keyGuards { return keyGuard }
        preconditionFailure("the node was made without this guard")
    }
}

/// The parts of a node that a guard needs. Thread: any.
package struct KeyGuardContext: Sendable {
    package let partitions: Partitions
    /// These keys neither expire nor are evicted.
    package let pinnedKeys = PinnedKeys()
    /// A number that no other run of any node has.
    package let seed: UInt64
    let conditions: ConditionBoard
    let inboxes: [Mailbox<Message>]

    /// Tells the workers that commands must ask the guard, or need not any more. The calls must alternate.
    /// They ask only about the keys that `pinnedKeys` does not prove to be free.
    package func setActive(_ isActive: Bool) { conditions.change { $0.activeGuardCount += isActive ? 1 : -1 } }

    /// Lets a postponed session try again.
    package func resume(_ session: SessionAddress) {
        inboxes[session.worker].post(.performWithoutKeys { $0.resumePostponed(session.id) })
    }
}

/// The keys that a command may touch besides those that it names.
package enum KeyReach {
    case none
    case slotsOfKeys
    case slot(Int)
    case everything
}
