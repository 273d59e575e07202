// The special treatment that a command needs from the executor. Unlike its flags, clients do not see it.

package import ApusProtocol

/// The subcommands of a container have its traits, too.
public struct CommandTraits: OptionSet, Sendable {
    public let rawValue: UInt64
    public init(rawValue: UInt64) { self.rawValue = rawValue }

    // MARK: When it runs

    /// A subscriber with RESP2 may send it.
    public static let forSubscribers = CommandTraits(rawValue: 1 << 0)
    /// It is refused like a write while the data cannot be saved, so that a client that sends nothing else learns this.
    public static let reportsDiskFailure = CommandTraits(rawValue: 1 << 1)
    /// An administrator can take a replica out of a long synchronization with it.
    public static let endsLoading = CommandTraits(rawValue: 1 << 2)
    /// It waits for long commands, which must not store their results after it has replied.
    public static let awaitsLongCommands = CommandTraits(rawValue: 1 << 3)
    /// It is KEYS. If it takes long, the engine lists the keys in steps instead of running the body on a thread.
    public static let listsKeys = CommandTraits(rawValue: 1 << 4)
    /// Scripts of Redis 7.0 must not call it, because it could wait.
    public static let notInScriptsOfRedis70 = CommandTraits(rawValue: 1 << 5)
    /// DEBUG SET-DISABLE-DENY-SCRIPTS allows it in scripts. Other `noscript` commands could replace the data or the
    /// script while it runs.
    public static let forDebuggingScripts = CommandTraits(rawValue: 1 << 6)
    /// It runs during a slow script like a command with the flag `allowBusy`, which Redis does not give it.
    public static let runsBesideScripts = CommandTraits(rawValue: 1 << 7)

    // MARK: The connection

    /// The next command counts as preceded by ASKING.
    public static let beginsAsking = CommandTraits(rawValue: 1 << 8)
    /// It does not use up the effect of CLIENT CACHING.
    public static let keepsCaching = CommandTraits(rawValue: 1 << 9)
    /// Later commands use the database that its first argument names.
    public static let selectsDatabase = CommandTraits(rawValue: 1 << 10)
    /// Its effect depends on what its connection has prepared, so no other session can run it in its place.
    public static let needsItsConnection = CommandTraits(rawValue: 1 << 29)

    // MARK: Keys

    /// It sends its keys to another node, and completes on another thread after its partitions were unlocked.
    public static let migratesKeys = CommandTraits(rawValue: 1 << 11)
    /// After ASKING, it completes a key that MIGRATE has sent.
    public static let completesMove = CommandTraits(rawValue: 1 << 33)
    /// Its key is a cursor, which names a slot and is never missing.
    public static let hasCursorAsKey = CommandTraits(rawValue: 1 << 12)
    /// It looks at its keys without using them, so HOTKEYS does not count them.
    public static let inspectsKeys = CommandTraits(rawValue: 1 << 13)
    /// NX or XX after its keys is a condition on all of them, so the gateway cannot split such a call.
    public static let hasConditionAfterKeys = CommandTraits(rawValue: 1 << 14)
    /// It takes elements from its first key, and only adds them to its second. Between slots, it records these halves
    /// as two commands. So it can run without the value of the second key (`Command.onlyFillsTarget`).
    public static let movesElements = CommandTraits(rawValue: 1 << 15)
    /// It reads no value, so it does not wait for the disk.
    public static let ignoresValues = CommandTraits(rawValue: 1 << 26)
    /// It reads the former value only with the option GET or with a comparison, like SET.
    public static let readsValueByOption = CommandTraits(rawValue: 1 << 27)
    /// A number among its arguments can make its value or its reply much larger than its request and its key.
    public static let takesSize = CommandTraits(rawValue: 1 << 28)
    /// It can set an expiry from the present time, or tell that time or the rest of a lifetime.
    public static let usesClock = CommandTraits(rawValue: 1 << 30)
    /// Although it is recorded in another form, its changes follow from its arguments, its keys and the time alone.
    /// A command that is recorded as it was sent needs no trait for that (`Effects.areRepeatable`).
    public static let isDeterministic = CommandTraits(rawValue: 1 << 34)
    /// Its last two arguments are the version and the databases of a new `PlacementRule`.
    public static let changesPlacement = CommandTraits(rawValue: 1 << 31)
    /// It is the first command of a batch of a standby, and its last argument is the next `StandbyRecord`.
    public static let beginsBatch = CommandTraits(rawValue: 1 << 32)

    // MARK: Indexes

    /// It removes all keys of a database. For database 0, the gateway also removes the shared definitions.
    public static let empties = CommandTraits(rawValue: 1 << 16)
    /// In a cluster, it changes shared definitions and no keys. So the gateway of a replica can run it, too.
    public static let changesDefinitions = CommandTraits(rawValue: 1 << 17)
    /// It reads an index, and in a cluster asks all shards itself.
    public static let queriesAllShards = CommandTraits(rawValue: 1 << 25)

    // MARK: Rights to databases and channels

    /// All arguments are databases, and it uses no other.
    public static let namesOnlyDatabases = CommandTraits(rawValue: 1 << 18)
    public static let usesAllDatabases = CommandTraits(rawValue: 1 << 19)
    /// The argument after its key is a database.
    public static let hasDatabaseAfterKey = CommandTraits(rawValue: 1 << 20)
    /// The option DB after its two keys names a database.
    public static let hasDatabaseOption = CommandTraits(rawValue: 1 << 21)
    /// The first argument is a channel.
    public static let publishes = CommandTraits(rawValue: 1 << 22)
    /// All arguments are channels.
    public static let subscribes = CommandTraits(rawValue: 1 << 23)
    /// Its channels are patterns.
    public static let takesPatterns = CommandTraits(rawValue: 1 << 24)
}

extension Command {
    /// Whether a call may read the values of its keys.
    package func readsValues(_ arguments: Arguments) -> Bool {
        guard traits.contains(.readsValueByOption) else { return !traits.contains(.ignoresValues) }
        return (3..<max(3, arguments.count)).contains {
            arguments[$0].isWord("GET") || arguments[$0].count > 2 && arguments[$0][0..<2].isWord("IF")
        }
    }
}
