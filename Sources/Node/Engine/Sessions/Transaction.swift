// The commands between MULTI and EXEC.

public import ApusCommands
internal import ApusKeyspace
public import ApusProtocol

/// Commands that are queued for EXEC.
public final class Transaction {
    public struct Queued {
        public let command: Command
        public let arguments: OwnedArguments
    }

    public private(set) var queued: [Queued] = []
    /// The calls of `ExecCondition`. They are known when EXEC has arrived.
    package private(set) var conditions: [Queued] = []
    /// The flags of all queued commands together. They may restrict the transaction, but must exempt it from nothing.
    public private(set) var flags: CommandFlags = []
    /// The partitions that the queued commands need.
    fileprivate(set) var partitions = PartitionSet.none
    /// The estimated memory that the queued commands use, in bytes.
    public private(set) var byteCount = 0
    /// The memory of a queued command besides its arguments.
    private static let ownByteCount = 96
    /// Whether a command was refused while queueing, which makes EXEC fail.
    public internal(set) var isAborted = false
    /// The database of the last valid SELECT in the queue. It is only recorded for users with limited rights.
    var selectedDatabase: Int?

    /// The placement under which `partitions` were computed; nil after a change of it, or a SELECT.
    private var placement: Placement?
    /// Whether all databases were spread all the time.
    private var isSpread = true

    package init() {}

    /// All calls that EXEC makes, in their order.
    package var conditionsAndQueued: [Queued] { conditions.isEmpty ? queued : conditions + queued }

    func require(_ conditions: [Queued]) {
        self.conditions = conditions
        flags.insert(.readonly)
    }

    package var staysInDatabase: Bool { queued.allSatisfy(\.command.staysInDatabase) }
    package var canBeUndone: Bool { queued.allSatisfy(\.command.canBeUndone) }

    /// Returns a copy without some commands. It keeps the flags and the partitions of all.
    package func removing(where isRemoved: (Queued) -> Bool) -> Transaction {
        let rest = Transaction()
        rest.queued = queued.filter { !isRemoved($0) }
        rest.conditions = conditions
        (rest.flags, rest.partitions, rest.byteCount) = (flags, partitions, byteCount)
        (rest.isAborted, rest.selectedDatabase) = (isAborted, selectedDatabase)
        return rest
    }

    /// Whether `partitions` are right, which were computed for the database before MULTI.
    func hasPartitions(under present: Placement) -> Bool { placement == present || isSpread && present == .spread }

    /// For a transaction that the gateway has read by itself, and that runs elsewhere.
    package func append(_ command: Command, _ arguments: Arguments) {
        append(command, arguments, command.flags, .none, under: .spread)
    }

    /// Visits each condition and command with its database.
    package func forEachCall(from database: Int, of databaseCount: Int, _ visit: (Command, Arguments, Int) -> Void) {
        var database = database
        for item in conditionsAndQueued {
            visit(item.command, item.arguments.arguments, database)
            database = item.command.database(after: item.arguments.arguments, selected: database, of: databaseCount)
        }
    }

    func append(
        _ command: Command,
        _ arguments: Arguments,
        _ flags: CommandFlags,
        _ partitions: PartitionSet,
        under present: Placement
    ) {
        let isSame = (queued.isEmpty || placement == present) && !command.traits.contains(.selectsDatabase)
        (placement, isSpread) = (isSame ? present : nil, isSpread && present == .spread)
        let owned = OwnedArguments(copying: arguments)
        queued.append(Queued(command: command, arguments: owned))
        self.flags.formUnion(flags)
        self.partitions.formUnion(partitions)
        byteCount += owned.byteCount + Self.ownByteCount + arguments.count * MemoryLayout<Bytes>.stride
    }
}

extension Session {
    /// Ends the MULTI, but not the watches.
    func endQueue() {
        transaction = nil
        obstacles.remove(.transaction)
    }

    /// Lets EXEC run again after it was undone.
    func queueAgain(_ transaction: Transaction, needing partitions: PartitionSet) {
        transaction.partitions = partitions
        self.transaction = transaction
        obstacles.insert(.transaction)
    }

    /// The flags of `command`. For EXEC, these are the flags of all queued commands together. The header of a script
    /// can change the flags.
    func flags(of command: Command) -> CommandFlags {
        if command.flags.contains(.runsScript), let script { return script.admissionFlags(of: command) }
        return command.runsTransaction ? transaction?.flags ?? [] : command.flags
    }
}
