// Chooses how a request of the gateway runs. It is a pure function of the request and of `PlanningFacts`.
//
// A plan is a first choice. If a move parts the keys of a forwarded request, or its script needs another shard, its job
// goes on as a transaction.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusTransactions

/// All that a plan depends on. Few plans need all facts, so each is asked for when it matters.
protocol PlanningFacts {
    var map: SlotMap { get }
    var hasSeveralShards: Bool { get }
    /// The selected database. In a MULTI, this is the database that was selected before the MULTI.
    var database: Int { get }
    var databaseCount: Int { get }
    /// Whether commands keep their order only on each key, as in a cache and with `gateway-consistency per-key`.
    var isPerKey: Bool { get }
    /// Whether commands about the server cover all members.
    var showsCluster: Bool { get }
    /// The commands since MULTI; nil outside of one.
    var transaction: Transaction? { get }
    /// The slots in which remote sessions watch keys for the client.
    var watchedSlots: [Int] { get }

    /// Whether the client's own session may run a command on keys that the entry node serves.
    func mayUseOwnKeys(for command: Command) -> Bool
    /// Whether a script has lately needed other shards than the shard of its declared keys.
    func hasCrossedShards(_ command: Command, _ arguments: Arguments) -> Bool
}

enum ExecutionPlan: Equatable {
    /// The executor of the entry node runs the request, as for any client.
    case here
    /// One shard runs the whole request.
    case forward
    /// Each shard runs it for its own keys.
    case split
    /// The request reads or takes from the keys that are ready, and may wait for them.
    case poll
    /// The request moves an element between shards, in a transaction that begins only when the source exists.
    case moveElement
    /// A MULTI that only reads. All shards are asked at once, and the ages of the keys show whether that counts.
    case readRound
    case transaction(TransactionKind)
    case watch, scan, information
    case shards(ReplyMerge)
    case members(ReplyMerge)
    case refuse(error: String)

    static let abortText = "EXECABORT Transaction discarded because of"

    /// The entry node's earlier attempt to run the request.
    enum Progress {
        case none
        /// The executor cannot or must not run the request.
        case notHere
        /// A script of the request was undone, because it needs other shards.
        case undone
    }

    @inline(__always)
    init(_ command: Command, _ arguments: Arguments, after progress: Progress = .none, _ facts: some PlanningFacts) {
        let mayStay = progress == .none
        switch command.routing {
        case .together, .split, .firstReady, .allReady: self.init(byKeys: command, arguments, progress, facts)
        case .transaction: self.init(ofQueueAfter: progress, facts)
        case .local, .subscription: self = .here
        case .information: self = mayStay && facts.showsCluster ? .here : .information
        // Within a MULTI, it gets an error.
        case .watch: self = mayStay && facts.transaction != nil ? .here : .watch
        case .cursor: self = .scan
        case .nodes(let merge): self = .members(merge)
        case .shards where command.coversDatabase && facts.databaseSlot != nil: self = .forward
        case .shards(let merge):
            let isAtomic = command.flags.contains(.write) && facts.hasSeveralShards
            self = isAtomic ? .transaction(TransactionKind(of: command, arguments, under: facts.map)) : .shards(merge)
        }
    }

    /// Whether it can share a `Batch` with other commands.
    var fitsBatch: Bool {
        switch self {
        case .forward, .split: true
        default: false
        }
    }

    // MARK: One command

    @inline(__always)
    private init(byKeys command: Command, _ arguments: Arguments, _ progress: Progress, _ facts: some PlanningFacts) {
        let (blocks, isSingle) = (command.flags.contains(.blocking), command.keyRange.isSingle)
        // A wait must go on when its slot moves, so it never stays.
        if progress == .none, !blocks, facts.staysHere(command, arguments) {
            self = .here
        } else if !isSingle, facts.map.lacks(command, arguments) {
            self = .refuse(error: "ERR " + command.upgradeAdvice)
        } else if progress == .undone || !isSingle && facts.needsTransaction(command, arguments) {
            let kind = TransactionKind(of: command, arguments, under: facts.map)
            self = command.traits.contains(.movesElements) ? .moveElement : .transaction(kind)
        } else if blocks || command.routing == .firstReady || command.routing == .allReady {
            self = .poll
        } else {
            self = !isSingle && facts.splits(command, arguments) ? .split : .forward
        }
    }

    // MARK: EXEC

    private init(ofQueueAfter progress: Progress, _ facts: some PlanningFacts) {
        guard let transaction = facts.transaction else {
            self = progress == .none ? .here : .refuse(error: "ERR EXEC without MULTI")
            return
        }
        let (calls, watchedSlots) = (transaction.calls.lazy.filter { !$0.command.setsCaching }, facts.watchedSlots)
        let findsKeys = progress == .undone || facts.expectsOtherShards(transaction)
        let changesSlots =
            facts.map.placement != .spread && calls.contains { $0.command.traits.contains(.selectsDatabase) }
        if transaction.isAborted {
            self = .refuse(error: Self.abortText + " previous errors.")
        } else if progress == .none, !findsKeys, !changesSlots, watchedSlots.isEmpty,
            calls.allSatisfy(facts.staysHereInQueue)
        {
            self = .here
        } else if let command = calls.first(where: { $0.command.needsOwnConnection })?.command {
            self.init(refusing: command, "The gateway cannot forward", "with a transaction")
        } else if !transaction.conditions.isEmpty, !facts.map.supports(.commandsOf13) {
            self = .refuse(error: Self.abortText + ": The conditions of EXEC need Apus 1.3 on all members")
        } else if let command = calls.first(where: { facts.map.lacks($0.command, $0.arguments) })?.command {
            self = .refuse(error: "\(Self.abortText): \(command.upgradeAdvice)")
        } else if !findsKeys, !facts.spansShards(calls, and: watchedSlots) {
            self = .forward
        } else if watchedSlots.isEmpty, transaction.conditions.isEmpty, calls.allSatisfy(facts.fitsReadRound) {
            self = .readRound
        } else {
            self.init(acrossShards: transaction, under: facts.map)
        }
    }

    /// The plan of a MULTI whose keys are on several shards.
    init(acrossShards transaction: Transaction, under map: SlotMap) {
        // Only tentative calls can follow a cursor. The others would wait for a thread in the middle of the transaction.
        let obstacle = transaction.queued.lazy.map(\.command).first { command in
            command.routing == .cursor && !map.supports(.scriptsAcrossShards) || command.traits.contains(.migratesKeys)
                || command.needsAllShards && command.flags.isDisjoint(with: [.write, .readonly])
        }
        if let obstacle {
            self.init(refusing: obstacle, "The gateway cannot run", "in a transaction on several shards")
        } else {
            self = .transaction(TransactionKind(of: Array(transaction.calls), isQueued: true, under: map))
        }
    }

    private init(refusing command: Command, _ before: String, _ after: String) {
        self = .refuse(
            error: "\(Self.abortText): \(before) \(command.name.uppercased()) \(after). Send it outside of MULTI"
        )
    }
}

extension PlanningFacts {
    /// The slot of all keys of the selected database; nil if that is spread.
    @inline(__always)
    var databaseSlot: Int? { database == 0 ? nil : map.placement.slot(ofDatabase: database) }

    /// Whether each shard runs its part of a call without a transaction.
    func splits(_ command: Command, _ arguments: Arguments) -> Bool {
        guard command.routing == .allReady else {
            return (isPerKey || command.isPlainRead) && command.merge(for: arguments) != nil
        }
        let options = 1..<(KeyLayout(command, arguments)?.first ?? 1)
        return isPerKey || options.contains { arguments[$0].isWord("BLOCK") }
    }

    @inline(__always)
    fileprivate func staysHere(_ command: Command, _ arguments: Arguments) -> Bool {
        mayUseOwnKeys(for: command) && map.servesKeys(of: command, arguments, in: database)
            && !expectsOtherShards(command, arguments)
    }

    fileprivate func staysHereInQueue(_ call: (command: Command, arguments: Arguments)) -> Bool {
        let routing = call.command.routing
        return routing.isByKeys
            ? staysHere(call.command, call.arguments) : !routing.needsOwner && routing != .subscription
    }

    fileprivate func needsTransaction(_ command: Command, _ arguments: Arguments) -> Bool {
        guard hasSeveralShards else { return false }
        switch command.routing {
        case .together where command.flags.contains(.blocking), .firstReady: return false
        case .together: if expectsOtherShards(command, arguments) { return true }
        default: if splits(command, arguments) { return false }
        }
        return spansShards(CollectionOfOne((command: command, arguments: arguments)), and: [])
    }

    fileprivate func fitsReadRound(_ call: (command: Command, arguments: Arguments)) -> Bool {
        let (command, arguments) = call
        return command.isPlainRead && command.routing.isByKeys && !command.allKeyPositions(in: arguments).isEmpty
            && (command.keyRange.isSingle || !needsTransaction(command, arguments))
    }

    fileprivate func spansShards(_ calls: some Sequence<(command: Command, arguments: Arguments)>, and slots: [Int])
        -> Bool
    {
        let map = map
        var (owner, spans) = (NodeIndex??.none, false)
        func add(_ slot: Int) {
            let next = map.owner(of: slot)
            spans = spans || owner ?? next != next
            owner = .some(next)
        }
        slots.forEach(add)
        var database = database
        for (command, arguments) in calls where !spans {
            if command.coversDatabase, let slot = map.placement.slot(ofDatabase: database) {
                add(slot)
            } else if command.needsAllShards {
                // A redirection must not take a whole batch to a node that imports its first slot.
                spans = hasSeveralShards || command.traits.contains(.beginsBatch) && map.members.count > 1
            }
            command.forEachPlacedKey(in: arguments, selected: database) {
                if !spans { add(map.placement.slot(of: arguments[$0], in: $1)) }
            }
            if command.keys.isEmpty {
                database = command.database(after: arguments, selected: database, of: databaseCount)
            }
        }
        return spans
    }

    /// Whether a call needs keys of other shards than those that it names, or has needed them lately.
    @inline(__always)
    private func expectsOtherShards(_ command: Command, _ arguments: Arguments) -> Bool {
        let does =
            command.flags.contains(.runsScript)
            ? hasCrossedShards(command, arguments) : command.reachesOtherSlots(arguments)
        return does && map.sendsScriptsAcrossShards && databaseSlot == nil
    }

    /// The same for a MULTI. One shard could not undo all commands beside a script, and has only a part of an index.
    fileprivate func expectsOtherShards(_ transaction: Transaction) -> Bool {
        let hasScripts = transaction.flags.contains(.runsScript)
        let mayLeave =
            databaseSlot != nil
            && transaction.calls.contains { command, _ in command.traits.contains(.selectsDatabase) }
        return map.sendsScriptsAcrossShards
            && transaction.calls.contains { command, arguments in
                command.traits.contains(.queriesAllShards) || expectsOtherShards(command, arguments)
                    || hasScripts && command.keys.isEmpty && !command.canBeUndone
                    || mayLeave && command.reachesOtherSlots(arguments)
            }
    }
}

extension Command {
    /// Whether it is CLIENT CACHING, which the entry node answers even in a forwarded MULTI.
    var setsCaching: Bool { group == .connection && name == "client|caching" }

    /// Whether it changes the state of the connection, which a remote session would keep to itself.
    fileprivate var needsOwnConnection: Bool {
        group == .connection && flags.contains(.noscript) || routing == .subscription
    }
}

extension Transaction {
    var calls: some Collection<(command: Command, arguments: Arguments)> {
        conditionsAndQueued.lazy.map { (command: $0.command, arguments: $0.arguments.arguments) }
    }
}
