// Chooses the home of a transaction, and the keys that must be copied to it (docs/internals/transactions.md).

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol

/// Why a transaction has no layout.
enum LayoutError: Error {
    case unowned(slot: Int)
    case refused(String)
}

/// A command of the transaction, with the owners of its keys.
struct PlacedCommand {
    enum Kind {
        /// It has no keys, or may use keys that it does not name.
        case atHome
        case onAllShards
        /// Each shard can run it for its own keys.
        case split(KeyLayout)
        case together
    }

    struct Key {
        let position: Int
        let database: Int
        let slot: Int
        var owner: NodeIndex
        var hasDeparted = false
    }

    let command: Command
    let words: OwnedArguments
    let database: Int
    let kind: Kind
    var keys: [Key] = []
    /// Whether it moves elements from the home into a stand-in for its second key.
    var fillsStandIn = false

    init(_ command: Command, _ words: OwnedArguments, in database: Int) {
        self.command = command
        self.words = words
        self.database = database
        let arguments = words.arguments
        if command.needsAllShards {
            kind = .onAllShards
        } else if command.keys.isEmpty || command.flags.contains(.runsScript) || command.reachesBeyondKeys(arguments) {
            kind = .atHome
        } else if command.routing == .allReady || command.merge(for: arguments) != nil,
            let layout = KeyLayout(command, arguments), layout.end <= arguments.count
        {
            kind = .split(layout)
        } else {
            kind = .together
        }
    }

    func name(of key: Key) -> KeyName { KeyName(words.arguments[key.position].array, in: key.database) }

    /// The keys that the command may change.
    var changedKeys: [Key] {
        guard command.mayChangeAnything else { return [] }
        var positions: Set<Int> = []
        command.forEachChangedKey(in: words.arguments) { positions.insert($0) }
        return keys.filter { positions.contains($0.position) }
    }

    /// The positions of the keys whose values the command does not look at. SET may compare, whatever it declares.
    var blindPositions: Set<Int> {
        if command.routing == .split(.sum) { return Set(keys.map(\.position)) }
        guard !command.keyRange.isSingle else { return [] }
        return Set(command.keys.filter { $0.access.contains(.overwrite) }.flatMap { $0.positions(in: words.arguments) })
    }
}

struct KeyPlacement {
    /// A chain of commands that share keys needs a pass for each link. After so many, all of them run at the home.
    private static let passLimit = 8

    private(set) var commands: [PlacedCommand] = []
    /// The database that is selected at the end.
    private(set) var database: Int
    /// The databases of which the commands use all keys.
    private(set) var coveredDatabases = DatabaseMask()
    private(set) var home = NodeIndex.myself
    /// The keys of other shards on which all commands run at the home.
    private(set) var copied: Set<KeyName> = []

    init(_ request: TransactionRequest, _ hints: RetryHints, watches: [Int: NodeID], _ topology: Topology)
        throws(LayoutError)
    {
        database = request.database
        for (command, words) in request.commands {
            try add(PlacedCommand(command, words, in: database), request.databaseCount, hints, topology.map)
            if command.needsAllShards {
                coveredDatabases.formUnion(command.coversDatabase ? DatabaseMask(database) : .all)
            }
            database = command.database(after: words.arguments, selected: database, of: request.databaseCount)
        }
        let preferred = hints.homes.last.flatMap(topology.map.index)
        guard
            let home = naturalHome(preferring: preferred)
                ?? topology.map.owner(of: watches.keys.min() ?? topology.homeSlot(in: request.database))
        else { throw .unowned(slot: topology.homeSlot) }
        self.home = home
        var pass = 0
        while copyKeys(everything: pass >= Self.passLimit) { pass += 1 }
    }

    func location(of key: PlacedCommand.Key, in command: PlacedCommand) -> NodeIndex {
        key.owner == home || !copied.isEmpty && copied.contains(command.name(of: key)) ? home : key.owner
    }

    private mutating func add(_ command: PlacedCommand, _ databaseCount: Int, _ hints: RetryHints, _ map: SlotMap)
        throws(LayoutError)
    {
        var (placed, unowned) = (command, Int?.none)
        let arguments = command.words.arguments
        command.command.forEachKey(in: arguments, selected: database, databaseCount: databaseCount) {
            position,
            database in
            let database = command.command.flags.contains(.pubsub) ? 0 : database
            let slot = map.placement.slot(of: arguments[position], in: database)
            guard let owner = map.owner(of: slot) else { return unowned = slot }
            var key = PlacedCommand.Key(position: position, database: database, slot: slot, owner: owner)
            if !hints.departures.isEmpty, let target = hints.departures[command.name(of: key)].flatMap(map.index) {
                key.owner = target
                key.hasDeparted = true
            }
            placed.keys.append(key)
        }
        if let unowned { throw .unowned(slot: unowned) }
        commands.append(placed)
    }

    /// Chooses the shard that makes the least travel: results and undeclared keys stay where they are.
    private func naturalHome(preferring preferred: NodeIndex?) -> NodeIndex? {
        func owner(of key: PlacedCommand.Key?) -> NodeIndex? { key?.hasDeparted == false ? key?.owner : nil }
        let bound = commands.filter { if case .atHome = $0.kind { !$0.keys.isEmpty } else { false } }
        if let sort = bound.first(where: { !$0.command.flags.contains(.runsScript) }) { return sort.keys[0].owner }
        if let home = preferred ?? owner(of: bound.first?.keys[0]) { return home }
        for command in commands where command.keys.contains(where: { $0.owner != command.keys[0].owner }) {
            guard case .together = command.kind else { continue }
            let (blind, changed) = (command.blindPositions, command.changedKeys)
            if let home = owner(of: changed.first { blind.contains($0.position) } ?? changed.first) { return home }
        }
        let keys = commands.lazy.flatMap(\.keys).filter { !$0.hasDeparted }
        return (keys.first { $0.owner == .myself } ?? keys.first)?.owner
    }

    /// Adds the keys of the commands that span shards to `copied`. Returns whether there were new ones.
    private mutating func copyKeys(everything: Bool) -> Bool {
        let count = copied.count
        let hasMoves = commands.contains { $0.command.traits.contains(.movesElements) }
        // The keys that earlier commands may have changed, with the group of these if all have only added elements.
        var changed: [KeyName: Command.Group?] = [:]
        var isFlushed = false
        for index in commands.indices {
            let command = commands[index]
            let isMove =
                command.command.onlyFillsTarget(command.words.arguments) && command.keys[0].slot != command.keys[1].slot
            var needed = command.keys[...]
            switch command.kind {
            case .onAllShards: isFlushed = isFlushed || !command.command.traits.contains(.beginsBatch)
            case .split: needed = []
            case .atHome: break
            case .together:
                let locations = command.keys.map { location(of: $0, in: command) }
                if locations.allSatisfy({ $0 == locations[0] }), !everything || locations.count < 2 { needed = [] }
                // The type of the target must still be the one that `prepare` has seen.
                commands[index].fillsStandIn =
                    isMove && !needed.isEmpty && locations[1] != home && !isFlushed
                    && (changed[command.name(of: command.keys[1])] ?? command.command.group) == command.command.group
                if commands[index].fillsStandIn { needed = needed.prefix(1) }
            }
            for key in needed where key.owner != home { copied.insert(command.name(of: key)) }
            for key in hasMoves ? command.changedKeys : [] {
                let isFilled = commands[index].fillsStandIn && key.position == command.keys[1].position
                changed.updateValue(isFilled ? command.command.group : nil, forKey: command.name(of: key))
            }
        }
        return copied.count > count
    }
}

extension SlotMap {
    func index(of node: NodeID) -> NodeIndex? { members.first { $0.id == node }?.index }
}
