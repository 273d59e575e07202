// The subtransactions of all shards in one attempt, and the way from their replies to those of the client.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol

struct TransactionLayout {
    struct Part {
        let node: NodeID
        /// A slot of its keys.
        let slot: Int
        var subtransaction = Subtransaction()
    }

    /// A command, or one shard's part of it.
    private struct Piece {
        let part: Int
        /// The numbers of its keys, if the command was split.
        var keys: [Int] = []
    }

    /// The home is the first.
    private(set) var parts: [Part] = []
    private let placement: KeyPlacement
    /// The shards of KEYS, FLUSHDB and their kin.
    private let coveredShards: [Topology.Shard]
    private var places: [NodeIndex: Int] = [:]
    private var pieces: [[Piece]] = []
    private var needs: [KeyName: KeyTransfer.Need] = [:]

    var database: Int { placement.database }

    init(_ request: TransactionRequest, _ hints: RetryHints, watches: [Int: NodeID], _ topology: Topology)
        throws(LayoutError)
    {
        placement = try KeyPlacement(request, hints, watches: watches, topology)
        coveredShards = topology.shards(with: placement.coveredDatabases, hints.departures)
        let map = topology.map
        let homeSlot = topology.shards.first { $0.primary == placement.home }?.firstSlot
        _ = try part(of: placement.home, slot: homeSlot ?? topology.homeSlot, map)
        if !placement.copied.isEmpty { findNeeds() }
        for index in placement.commands.indices { try add(index, topology) }
        for slot in watches.keys.sorted() {
            guard let owner = map.owner(of: slot) else { throw .unowned(slot: slot) }
            let part = try part(of: owner, slot: slot, map)
            parts[part].subtransaction.isWatched = true
        }
    }

    /// Returns the slot of a key that a node has.
    func keySlot(of node: NodeID, _ map: SlotMap) -> Int? {
        let index = map.index(of: node)
        return placement.commands.lazy.flatMap(\.keys).first { $0.owner == index }?.slot
    }

    private mutating func part(of node: NodeIndex, slot: Int, _ map: SlotMap) throws(LayoutError) -> Int {
        if let place = places[node] { return place }
        guard let id = map.member(node)?.id else { throw .unowned(slot: slot) }
        places[node] = parts.count
        parts.append(Part(node: id, slot: slot))
        return parts.count - 1
    }

    private mutating func findNeeds() {
        for command in placement.commands {
            let blind = command.blindPositions
            for key in command.keys where placement.copied.contains(command.name(of: key)) {
                let isBlind = blind.contains(key.position) && needs[command.name(of: key)] != .value
                needs[command.name(of: key)] = isBlind ? .presence : .value
            }
        }
    }

    // MARK: Subtransactions

    private mutating func add(_ index: Int, _ topology: Topology) throws(LayoutError) {
        let (placed, map) = (placement.commands[index], topology.map)
        let whole = ShardCommand(index: index, database: placed.database, words: placed.words)
        var own: [Piece] = []
        switch placed.kind {
        case .onAllShards:
            guard placed.command.flags.contains(.write) || placement.copied.isEmpty else {
                let name = placed.command.name.uppercased()
                throw .refused("ERR \(name) cannot share a transaction with a command that copies keys between shards")
            }
            for shard in coveredShards {
                let part = try part(of: shard.primary, slot: shard.firstSlot, map)
                parts[part].subtransaction.expectedSlots = shard.slots
                own.append(Piece(part: part))
            }
        case .split:
            let nodes = placed.keys.map { placement.location(of: $0, in: placed) }
            var splitter = KeySplitter<Int>()
            splitter.begin(nodes.indices)
            while splitter.nextPart(areTogether: { nodes[$0] == nodes[$1] }), let first = splitter.part.first {
                own.append(
                    Piece(part: try part(of: nodes[first], slot: placed.keys[first].slot, map), keys: splitter.part)
                )
            }
        case .atHome, .together:
            guard let key = placed.keys.first else { own = [Piece(part: 0)]; break }
            guard key.owner == placement.home || !placed.command.reachesBeyondKeys(placed.words.arguments) else {
                throw .refused("ERR A transaction can use the patterns of SORT on one shard only")
            }
            own = [Piece(part: try part(of: placement.location(of: key, in: placed), slot: key.slot, map))]
        }
        for piece in own {
            parts[piece.part].subtransaction.commands.append(own.count == 1 ? whole : cut(piece, of: whole))
        }
        assert(Set(own.map(\.part)).count == own.count, "a shard gets one piece of a command")
        pieces.append(own)
        try transferKeys(of: placed, whole, map)
    }

    private func cut(_ piece: Piece, of whole: ShardCommand) -> ShardCommand {
        guard case .split(let layout) = placement.commands[whole.index].kind else { return whole }
        return ShardCommand(
            index: whole.index,
            database: whole.database,
            words: layout.words(whole.words, keys: piece.keys)
        )
    }

    private mutating func transferKeys(of placed: PlacedCommand, _ whole: ShardCommand, _ map: SlotMap)
        throws(LayoutError)
    {
        for key in placed.keys where key.hasDeparted || !placement.copied.isEmpty || placed.fillsStandIn {
            let (name, part) = (placed.name(of: key), try part(of: key.owner, slot: key.slot, map))
            if key.hasDeparted { parts[part].subtransaction.imports.append(name) }
            let isStandIn = placed.fillsStandIn && key.position == placed.keys[1].position
            guard isStandIn || placement.copied.contains(name) else { continue }
            if parts[part].subtransaction.checks.last?.index != whole.index {
                parts[part].subtransaction.checks.append(whole)
            }
            let filling: KeyTransfer.Need =
                switch placed.command.group {
                case .set: .setToFill
                case .sortedSet: .sortedSetToFill
                default: .listToFill
                }
            guard let need = isStandIn ? filling : needs.removeValue(forKey: name) else { continue }
            parts[part].subtransaction.transfers.append(KeyTransfer(key: name, need: need, part: part))
        }
        guard case .together = placed.kind, !placed.fillsStandIn, !placement.copied.isEmpty,
            placed.changedKeys.contains(where: { placement.copied.contains(placed.name(of: $0)) })
        else { return }
        let blind = placed.blindPositions
        parts[0].subtransaction.exports += placed.keys.filter {
            $0.owner == placement.home && !blind.contains($0.position)
        }
        .map(placed.name)
    }

    // MARK: Replies

    /// Writes the reply of each command. Returns false, and writes nothing, if some are missing.
    ///
    /// - Parameter arrays: the replies of each part.
    func writeReplies(_ arrays: [[UInt8]], to output: ReplyBuffer) -> Bool {
        arrays.withEachBytes { arrays in
            var replies = arrays.map { $0.elements[...] }
            guard replies.elementsEqual(parts, by: { $0.count == $1.subtransaction.commands.count }) else {
                return false
            }
            var merger = ReplyMerger()
            for (placed, own) in zip(placement.commands, pieces) {
                merger.begin()
                for piece in own { merger.add(replies[piece.part].removeFirst(), keys: piece.keys) }
                merger.write(for: placed.command, keyNames: placed.keys.map { placed.name(of: $0).bytes }, to: output)
            }
            return true
        }
    }

}
