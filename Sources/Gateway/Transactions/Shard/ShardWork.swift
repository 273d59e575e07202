// A subtransaction, with its commands and keys as this node finds them.

internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol

struct ShardWork {
    let subtransaction: Subtransaction
    let statements: [Statement]
    /// This shard's keys that the commands name, that are copied, or that are watched.
    private(set) var keys: [KeyName] = []
    private(set) var locks = LockSet()
    private(set) var partitions = PartitionSet.none
    private let remoteStatements: [Statement]
    /// Those of all commands together.
    private(set) var flags: CommandFlags = []
    private var isTentative = false

    /// - Parameter isHome: whether the transfers are the keys of other shards.
    init(
        _ subtransaction: Subtransaction,
        isHome: Bool,
        locking others: [KeyName] = [],
        wholeDatabases: DatabaseMask? = nil,
        _ session: Session,
        _ shard: ShardAccess
    ) throws(StepError) {
        self.subtransaction = subtransaction
        statements = try shard.find(subtransaction.commands, for: session)
        remoteStatements = try shard.find(subtransaction.checks, for: session)
        let transferred = subtransaction.transfers.map(\.key)
        guard
            (transferred + subtransaction.exports + others).allSatisfy({ $0.database < shard.partitions.databaseCount })
        else { throw .missingDatabase }
        let foreign = isHome ? Set(transferred) : []
        for statement in statements { add(statement, except: foreign, shard) }
        for statement in remoteStatements { flags.formUnion(statement.command.flags.intersection(.write)) }
        if !isHome { keys += transferred }
        keys += others
        if subtransaction.expectedSlots != nil, !locks.hasAllSlots { locks.wholeDatabases = wholeDatabases ?? .all }
        if subtransaction.isWatched { keys += session.watchedKeys }
        for name in keys { shard.withKey(name) { locks.add($0, in: name.database) } }
        partitions.formUnion(locks.partitions(of: shard.partitions))
        for name in foreign { partitions.insert(shard.partitions.partition(ofSlot: shard.placement.slot(of: name))) }
        // A snapshot must not begin between the changes and the entry in the transaction table.
        if partitions.isEmpty { partitions = .only(0) }
    }

    /// - Parameter sourceSlots: see `Drafts.sourceSlots`.
    init(_ call: TentativeCall, _ session: Session, _ shard: ShardAccess, sourceSlots: Set<Int>) throws(StepError) {
        let others = call.keys + (call.options.contains(.sorts) ? [] : call.lookups.map(\.key))
        try self.init(
            call.subtransaction,
            isHome: call.options.contains(.hasCopies),
            locking: others,
            wholeDatabases: call.wholeDatabases,
            session,
            shard
        )
        guard !flags.contains(.runsScript) else {
            throw .answer(.refused("ERR A call of a script cannot run a script"))
        }
        for slot in sourceSlots { partitions.insert(shard.partitions.partition(ofSlot: slot)) }
        // The entry node applies the rule on memory, which depends on the earlier calls.
        flags.remove(.denyoom)
        isTentative = true
    }

    /// Creates work without commands.
    init(locking partitions: PartitionSet) {
        subtransaction = Subtransaction()
        (statements, remoteStatements) = ([], [])
        self.partitions = partitions
    }

    /// Returns the work as `Admission` needs it.
    ///
    /// - Parameter added: the flags that the whole transaction adds to those of these commands.
    func part(adding added: CommandFlags) -> TransactionPart {
        TransactionPart(
            statements,
            remote: remoteStatements,
            keys: keys,
            flags: flags.union(added),
            isTentative: isTentative
        )
    }

    private mutating func add(_ statement: Statement, except foreign: Set<KeyName>, _ shard: ShardAccess) {
        let (command, arguments) = (statement.command, statement.words.arguments)
        command.forEachKey(
            in: arguments,
            selected: statement.keyDatabase,
            databaseCount: shard.partitions.databaseCount
        ) {
            let name = KeyName(arguments[$0].array, in: $1)
            if foreign.isEmpty || !foreign.contains(name) { keys.append(name) }
        }
        flags.formUnion(shard.flags(of: command, arguments))
        if case .keys = command.scope, !command.keys.isEmpty { return }
        if command.traits.contains(.changesPlacement), let rule = PlacementRule(arguments) {
            // The shared bit is in no placement. All changes lock it, so that they come one at a time.
            let changed = shard.placement.difference(from: rule.placement)
            locks.wholeDatabases.formUnion(changed.union(DatabaseMask(DatabaseMask.sharedBit)))
        } else {
            locks.addUndeclaredKeys(of: command, arguments, in: statement.database, shard)
        }
        partitions.formUnion(shard.partitions(of: command, arguments, in: statement.database))
    }
}

extension Statement {
    /// The slot of a channel does not depend on the selected database.
    fileprivate var keyDatabase: Int { command.flags.contains(.pubsub) ? 0 : database }

    func keys(of databaseCount: Int) -> [KeyName] {
        var keys: [KeyName] = []
        command.forEachKey(in: words.arguments, selected: keyDatabase, databaseCount: databaseCount) {
            keys.append(KeyName(words.arguments[$0].array, in: $1))
        }
        return keys
    }
}

extension ShardAccess {
    /// Looks up commands that another node has sent.
    func find(_ items: [ShardCommand], for session: Session, original: (Arguments) -> OwnedArguments? = { _ in nil })
        throws(StepError) -> [Statement]
    {
        try items.map { item throws(StepError) in
            let words = original(item.words.arguments) ?? item.words
            let arguments = words.arguments
            guard let command = ExecCondition.command(of: arguments) ?? command(recordedAs: arguments, for: session),
                command.arity.allows(arguments.count),
                !command.runsTransaction, !command.flags.contains(.protected) || session.mayDebug
            else { throw .answer(.refused("ERR The node of the keys does not allow a command of the transaction")) }
            guard item.database < partitions.databaseCount else { throw .missingDatabase }
            return Statement(command, words, in: item.database)
        }
    }
}

extension StepError {
    fileprivate static let missingDatabase = answer(
        .refused("ERR DB index is out of range on the node of the keys. Its cluster-databases is smaller")
    )
}
