// A subtransaction of a transaction, with its commands and keys as this node finds them.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusTransactions

struct ShardWork {
    typealias Item = (command: Command, item: ShardCommand)

    let subtransaction: Subtransaction
    let commands: [Item]
    let checks: [Item]
    /// This shard's keys that the commands name, that are copied, or that are watched.
    private(set) var keys: [KeyName] = []
    private(set) var locks = LockSet()
    private(set) var partitions = PartitionSet.none
    /// The flags of all `commands` together.
    private(set) var flags: CommandFlags = []

    /// - Parameter isHome: whether the transfers are the keys of other shards.
    init(_ subtransaction: Subtransaction, isHome: Bool, _ session: Session, on executor: Executor) throws(StepError) {
        let core = executor.core
        self.subtransaction = subtransaction
        (commands, checks) = try (
            executor.find(subtransaction.commands, session), executor.find(subtransaction.checks, session)
        )
        guard
            (subtransaction.transfers.map(\.key) + subtransaction.exports).allSatisfy({
                $0.database < core.partitions.databaseCount
            })
        else {
            throw .answer(.refused(Self.databaseText))
        }
        let foreign = isHome ? Set(subtransaction.transfers.map(\.key)) : []
        for (command, item) in commands { add(command, item, except: foreign, executor) }
        if !isHome { keys += subtransaction.transfers.map(\.key) }
        if subtransaction.isWatched { keys += session.watchedKeys.map { KeyName($0.bytes, in: $0.database) } }
        for name in keys { executor.withKey(name) { locks.add($0) } }
        partitions.formUnion(locks.partitions(of: core.partitions))
        for name in foreign { partitions.insert(core.partitions.partition(ofSlot: name.slot)) }
        // A snapshot must not begin between the changes and the transaction table's entry.
        if partitions.isEmpty { partitions = .only(0) }
    }

    static let databaseText = "ERR DB index is out of range on the node of the keys. Its cluster-databases is smaller"

    private mutating func add(
        _ command: Command,
        _ item: ShardCommand,
        except foreign: Set<KeyName>,
        _ executor: Executor
    ) {
        let arguments = item.words.arguments
        command.forEachKey(in: arguments, selected: item.database, databaseCount: executor.call.databaseCount) {
            let name = KeyName(arguments[$0].array, in: $1)
            if foreign.isEmpty || !foreign.contains(name) { keys.append(name) }
        }
        var script: Script?
        if case .script(let naming) = command.scope {
            script = try? executor.scriptSlot.script(arguments[1], as: naming, in: executor.core.scripts)
        }
        flags.formUnion(script?.admissionFlags(of: command) ?? command.flags)
        if case .keys = command.scope, !command.keys.isEmpty { return }
        executor.addUndeclaredKeys(of: command, arguments, to: &locks)
        partitions.formUnion(executor.reachablePartitions(of: command, arguments))
    }
}

extension Executor {
    /// Looks up commands that another node has sent.
    func find(_ items: [ShardCommand], _ session: Session) throws(StepError) -> [ShardWork.Item] {
        try items.map { item throws(StepError) in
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
