// The keys of other shards, while the home runs commands on them.
//
// The copies stand in the home's own tables, so every command works on them unchanged. They are removed before the
// partitions are unlocked. Their changes are taken out of the effects, so the home's replicas and files never see them.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusPersistence
internal import ApusProtocol

final class ForeignKeys: KeyOverlay {
    /// The place of the running command in the transaction.
    var commandIndex = 0
    private(set) var writeSets: [CommitDecision.WriteSet]
    private let transfers: [KeyName: KeyTransfer]
    /// The value of a key of which only the existence is known.
    private let placeholder: [UInt8]
    /// The keys that were in the place of copies, because their slots are being imported.
    private var displaced: [KeyName: KeyContent] = [:]
    private let requests = RequestBatch()
    private let shard: ShardAccess
    private let ownKeys: [KeyName]

    /// - Parameter participants: nil to name them only by the parts of the transfers.
    init(
        _ copies: [KeyTransfer],
        of id: TransactionID,
        participants: [ParticipantID]? = nil,
        ownKeys: [KeyName] = [],
        _ shard: ShardAccess
    ) {
        self.shard = shard
        transfers = Dictionary(copies.map { ($0.key, $0) }) { first, _ in first }
        let participants = participants ?? Set(copies.map(\.part)).sorted().map { ParticipantID(part: $0, slot: 0) }
        writeSets = participants.map(CommitDecision.WriteSet.init)
        self.ownKeys = ownKeys
        placeholder = Array("\0borrowed by \(id)".utf8)
    }

    /// Only the owner of a stand-in knows what the command does to the key.
    func hidesEvents(of key: Bytes, in database: Int) -> Bool {
        transfers[KeyName(key.array, in: database)]?.need.isStandIn == true
    }

    func offers(_ name: KeyName, under map: SlotMap) -> Bool {
        transfers[name].map { $0.need == .value }
            ?? (map.servesHere(shard.placement.slot(of: name)) || ownKeys.contains(name))
    }

    private func add(_ words: OwnedArguments, in database: Int, for transfer: KeyTransfer) {
        guard let place = writeSets.firstIndex(where: { $0.participant.part == transfer.part }) else { return }
        writeSets[place].changes.append(
            ShardCommand(index: commandIndex, database: database, words: words, isQuiet: !transfer.need.isStandIn)
        )
    }

    // MARK: Coming and going

    /// `removeCopies` must follow, also after an error.
    func placeCopies() throws(StepError) {
        shard.beginOverlay(self)
        var isComplete = true
        for (name, transfer) in transfers {
            shard.withRawKey(name) { key, keyspace in
                displaced[name] = keyspace.lookUp(key, in: name.database, touching: false).map {
                    KeyContent(of: $0, in: keyspace)
                }
                isComplete = store(transfer.content, as: key, in: name.database, keyspace) && isComplete
            }
        }
        guard isComplete else { throw .answer(.refused("ERR A node cannot read the value of another shard")) }
    }

    func removeCopies() {
        for name in transfers.keys {
            shard.withRawKey(name) { key, keyspace in
                _ = store(displaced[name], as: key, in: name.database, keyspace)
                shard.reindex(key, in: name.database)
            }
        }
        shard.endOverlay()
    }

    /// Replaces or removes a key, and tells no one. Returns false if the payload cannot be read.
    private func store(_ content: KeyContent?, as key: Key, in database: Int, _ keyspace: Keyspace) -> Bool {
        keyspace.remove(key, in: database)
        guard let content else { return true }
        defer { if content.isBlessed { keyspace.setBlessed(true, key, in: database) } }
        guard !content.payload.isEmpty else {
            placeholder.withBytes {
                _ = keyspace.set(key, in: database, to: $0, expiry: .discard, from: nil)
            }
            return keyspace.setExpiry(content.expiry, of: key, in: database)
        }
        do {
            let entry = try content.payload.withBytes {
                try DumpPayload.decode($0, key: key.bytes, expiry: content.expiry, in: keyspace, shard.readingRules)
            }
            keyspace.attach(entry, as: key, in: database)
            return true
        } catch {
            return false
        }
    }

    // MARK: Changes

    /// Moves the last command's changes of copies from `effects` to the write sets. A change that names several keys is
    /// replaced by its result for each, because no shard has all of them.
    func divert(_ effects: Effects) {
        var results: [KeyName] = []
        effects.takeOfLastCommand { database, bytes in
            var partial = PartialRequest()
            _ = requests.fill(
                from: bytes,
                at: 0,
                limits: RequestLimits(bulkByteCount: .max),
                partial: &partial,
                atMost: 1
            )
            guard requests.count > 0, case let arguments = requests[0],
                let command = shard.command(recordedAs: arguments)
            else { return false }
            var keys: [(position: Int, name: KeyName)] = []
            command.forEachKey(in: arguments, selected: database, databaseCount: shard.partitions.databaseCount) {
                keys.append(($0, KeyName(arguments[$0].array, in: $1)))
            }
            guard let transfer = keys.lazy.compactMap({ self.transfers[$0.name] }).first else { return false }
            if keys.count == 1 {
                add(OwnedArguments(copying: arguments), in: database, for: transfer)
            } else {
                var changed: Set<Int> = []
                command.forEachChangedKey(in: arguments) { changed.insert($0) }
                results += keys.filter { changed.contains($0.position) }.map(\.name)
            }
            return true
        }
        for name in results { addResult(of: name, to: effects) }
    }

    private func addResult(of name: KeyName, to effects: Effects) {
        var commands = [[Array("DEL".utf8), name.bytes]]
        shard.withRawKey(name) { key, keyspace in
            guard let entry = keyspace.lookUp(key, in: name.database, touching: false) else { return }
            if entry.type == .string,
                entry.string.withBytes({
                    $0.count == placeholder.count && $0.array == placeholder
                })
            {
                return commands = []
            }
            let payload = DumpPayload.encode(entry, in: keyspace, version: shard.payloadVersion)
            // RESTORE would keep a flag that the key has lost.
            if !keyspace.hasHadBlessedKeys { commands = [] }
            commands.append(
                [Array("RESTORE".utf8), name.bytes, Array("\(entry.expiry ?? 0)".utf8), payload]
                    + ["REPLACE", "ABSTTL"].map { Array($0.utf8) }
            )
            if entry.isBlessed { commands.append(Blessing.command(for: name.bytes)) }
        }
        for words in commands {
            if let transfer = transfers[name] {
                add(OwnedArguments(words), in: name.database, for: transfer)
            } else {
                effects.add(words, in: name.database)
            }
        }
    }
}

extension KeyContent {
    init(of entry: Entry, in keyspace: Keyspace) {
        self.init(
            payload: DumpPayload.encode(entry, in: keyspace, version: .redis88, compressing: false),
            expiry: entry.expiry,
            isBlessed: entry.isBlessed
        )
    }

    /// A set with one expired member. It looks empty, but lets SMOVE record that it replaces a member's expiry.
    static func standInForVolatileSet(in keyspace: Keyspace) -> KeyContent {
        Array("stand-in".utf8).withBytes { name in
            keyspace.makeDetached(SetValue.self, key: name) { $0.put(name, expiry: 1) }
                .withEntry { KeyContent(of: $0, in: keyspace) }
        }
    }
}
