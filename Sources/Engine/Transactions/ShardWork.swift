// A share of a transaction, with its commands and keys as this node finds them.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusTransactions

struct ShardWork {
    typealias Item = (command: Command, item: ShardCommand)

    let share: Share
    let commands: [Item]
    let checks: [Item]
    /// This shard's keys that the commands name, that are lent, or that are watched.
    private(set) var keys: [KeyName] = []
    private(set) var footprint = Footprint()
    private(set) var partitions = PartitionSet.none
    /// The flags of all `commands` together.
    private(set) var flags: CommandFlags = []

    /// - Parameter isHome: whether the loans are the keys of other shards.
    init(_ share: Share, isHome: Bool, _ session: Session, on executor: Executor) throws(Setback) {
        let core = executor.core
        self.share = share
        (commands, checks) = try (executor.find(share.commands, session), executor.find(share.checks, session))
        guard (share.loans.map(\.key) + share.exports).allSatisfy({ $0.database < core.partitions.databaseCount })
        else {
            throw .answer(.refused(Self.databaseText))
        }
        let borrowed = isHome ? Set(share.loans.map(\.key)) : []
        for (command, item) in commands { add(command, item, except: borrowed, executor) }
        if !isHome { keys += share.loans.map(\.key) }
        if share.isWatched { keys += session.watchedKeys.map { KeyName($0.bytes, in: $0.database) } }
        for name in keys { executor.withKey(name) { footprint.add($0) } }
        partitions.formUnion(footprint.partitions(of: core.partitions))
        for name in borrowed { partitions.insert(core.partitions.partition(ofSlot: name.slot)) }
        // A snapshot must not begin between the changes and the ledger's entry.
        if partitions.isEmpty { partitions = .only(0) }
    }

    static let databaseText = "ERR DB index is out of range on the node of the keys. Its cluster-databases is smaller"

    private mutating func add(
        _ command: Command,
        _ item: ShardCommand,
        except borrowed: Set<KeyName>,
        _ executor: Executor
    ) {
        let arguments = item.words.arguments
        command.forEachKey(in: arguments, selected: item.database, databaseCount: executor.call.databaseCount) {
            let name = KeyName(arguments[$0].array, in: $1)
            if borrowed.isEmpty || !borrowed.contains(name) { keys.append(name) }
        }
        var script: Script?
        if case .script(let naming) = command.scope {
            script = try? executor.scriptSlot.script(arguments[1], as: naming, in: executor.core.scripts)
        }
        flags.formUnion(script?.admissionFlags(of: command) ?? command.flags)
        if case .keys = command.scope, !command.keys.isEmpty { return }
        executor.addUndeclaredKeys(of: command, arguments, to: &footprint)
        partitions.formUnion(executor.reachablePartitions(of: command, arguments))
    }
}

extension Executor {
    /// Looks up commands that another node has sent.
    func find(_ items: [ShardCommand], _ session: Session) throws(Setback) -> [ShardWork.Item] {
        try items.map { item throws(Setback) in
            let arguments = item.words.arguments
            guard let command = table(of: session).command(recordedAs: arguments),
                command.arity.allows(arguments.count),
                !command.runsTransaction, !command.flags.contains(.protected) || session.mayDebug
            else { throw .answer(.refused("ERR The node of the keys does not allow a command of the transaction")) }
            guard item.database < call.databaseCount else { throw .answer(.refused(ShardWork.databaseText)) }
            return (command, item)
        }
    }
}
