// The things that a feed gives to its reader.

package import ApusArchive
package import ApusCluster
package import ApusCommands
package import ApusEngine
package import ApusProtocol
package import ApusTransactions

/// A command as a replica gets it, under its original name.
package struct FeedChange {
    package let database: Int
    package let command: Command
    package let words: OwnedArguments
    /// The slot of the first key, or of the single-shard database that the command empties.
    let slot: Int?
    /// Set for a FLUSHALL or FLUSHDB that has emptied only these slots.
    package internal(set) var flushedSlots: SlotSet?

    package var isFlush: Bool { command.traits.contains(.empties) }

    package var keys: [KeyName] {
        var keys: [KeyName] = []
        command.forEachKey(in: words.arguments, selected: database, databaseCount: Int(Int32.max)) {
            keys.append(KeyName(words.arguments[$0].array, in: $1))
        }
        return keys
    }
}

/// Changes that have happened as a whole.
package struct FeedEntry {
    package let changes: [FeedChange]
    /// Where it ends in the log of its home. No other entry has the same.
    let end: LogPoint
    /// Set if the source is a standby itself, or changes its role.
    package let standbyRecord: StandbyRecord?
    /// The transaction whose intent it completes.
    package var release: TransactionID?

    package var id: String { "\(String(end.timeline, radix: 16))-\(end.offset)" }
}

/// All changes of a moment, in an order in which they can be repeated.
package struct FeedStep {
    /// A failover has taken back changes that the reader has got.
    package struct Rollback {
        package let slots: SlotSet
        /// The logical time at which the new primary has begun.
        package let time: Int64
    }

    /// The rollbacks come before the entries.
    package let rollbacks: [Rollback]
    package let entries: [FeedEntry]
    /// In Unix milliseconds, by the median of the clocks of the primaries.
    package let wallTime: Int64
    package let cursor: FeedCursor
    /// The object with the users and indexes of this moment.
    package let definitions: ObjectName?
}

/// The feed cannot go on without skipping changes.
package struct FeedBreak: Error, CustomStringConvertible {
    package enum Kind: Sendable {
        /// The retention has deleted the log.
        case overtaken
        /// A part of the log is missing. A node that is away may still upload it.
        case gap
        /// The source has lost data, or has got other data.
        case replacedData
        /// The data have a change that no command repeats. A copy of a later time has it.
        case unloggedChange
    }

    package let kind: Kind
    /// By the logical clock.
    package let time: Int64
    package let description: String

    package init(kind: Kind, time: Int64, description: String) {
        (self.kind, self.time, self.description) = (kind, time, description)
    }
}
