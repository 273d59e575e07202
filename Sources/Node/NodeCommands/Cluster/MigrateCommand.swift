// MIGRATE, which moves keys to another server.
//
// The worker first copies the values. From then on, commands that use these keys wait. The migration thread sends the
// copies and receives the replies, while the worker serves other commands. Finally the worker removes the keys whose
// arrival the target has confirmed, and the waiting commands continue. If a reply is lost, both servers may have the
// key. With COPY, no other command waits and no key is removed.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusPersistence
internal import ApusProtocol
internal import ApusServer
internal import ApusStorage
internal import ApusSystem

enum MigrateCommand {
    static let all = [migrate]

    static let migrate = Command(
        "migrate",
        "Moves keys to another server.",
        arity: .atLeast(6),
        keys: .one(
            at: 3,
            [.readWrite, .access, .delete],
            positions: { MigrateOptions.keyPositions($0).filter { $0 == 3 } }
        ),
        KeySpecification(
            begin: .keyword("KEYS", from: -2),
            find: .range(last: -1, step: 1, limit: 0),
            access: [.readWrite, .access, .delete, .incomplete],
            positions: { MigrateOptions.keyPositions($0).filter { $0 != 3 } }
        ),
        flags: [.write, .movableKeys],
        traits: .migratesKeys,
        group: .generic,
        since: "2.6.0",
        history: [
            "3.0.0": "Takes `COPY` and `REPLACE`.",
            "3.0.6": "Takes `KEYS`.",
            "4.0.7": "Takes `AUTH`.",
            "6.0.0": "Takes `AUTH2`.",
        ],
        complexity: "O(N) for N keys, plus the cost of DUMP, DEL and RESTORE for each key, and of the transfer",
        categories: ["keyspace", "dangerous"],
        tips: ["nondeterministic_output"],
        syntax: """
            <host> <port:integer> key-selector(<key:key> | empty-string="") <destination-db:integer> <timeout:integer>
            [COPY@3.0.0] [REPLACE@3.0.0]
            [authentication(AUTH <auth=password@4.0.7> | AUTH2 auth2@6.0.0{<username> <password>})]
            [KEYS <keys=key:key@3.0.6>...]
            """,
        secrets: .chosen { index, arguments in MigrateOptions.secretPositions(arguments).contains(index) }
    ) { call throws(CommandError) in
        let options = try MigrateOptions(call)
        var keys: [Key] = []
        var keyCopies: [KeyCopy] = []
        var seen: Set<[UInt8]> = []
        for position in options.keyPositions {
            let key = call.key(position)
            guard seen.insert(key.bytes.array).inserted, let entry = call.read(key) else { continue }
            keys.append(key)
            let payload = DumpPayload.encode(entry, in: call.keyspace(of: key), version: call.host.payloadVersion)
            keyCopies.append(
                KeyCopy(key: key.bytes.array, expiry: entry.expiry, payload: payload, isBlessed: entry.isBlessed)
            )
        }
        guard !keyCopies.isEmpty else { return call.reply.simple("NOKEY") }
        let transfer = Transfer(
            to: options.target,
            database: options.database,
            timeoutMilliseconds: options.timeoutMilliseconds,
            replaces: options.replaces,
            asks: call.isClusterEnabled,
            usesGatewayDatabases: call.session.usesGatewayDatabases,
            keyCopies: keyCopies
        )
        if call.node.storage.logicalClock.isUsed, let map = call.executor.slotMap,
            let slot = keyCopies.first?.key.withBytes({ map.placement.slot(of: $0, in: call.database) }),
            map.migrationTarget(of: slot).flatMap(map.member)?.supports(.logicalClock) == true
        {
            transfer.clock = call.node.storage.logicalClock
        }
        transfer.keepsExpired = call.executor.standbyMode.isOn
        // With COPY, other commands need not wait for the keys. The target gets the values that were copied here.
        if !options.copies { call.executor.beginTransit(of: keys) }
        let (core, worker, ticket) = (call.executor.core, call.worker.index, call.leaveGap(pausesTransaction: true))
        let (database, copies) = (call.database, options.copies)
        let departure = Departure(
            transfer: transfer,
            database: database,
            wasReplica: core.conditions.current.isReplica,
            staysInCluster: options.database == database && isWithinCluster(keys[0].slot, options, call)
        )
        // Otherwise, both nodes could report that a key has expired.
        if !copies, departure.staysInCluster { core.pinnedKeys.add(1, to: keys.map(\.hash)) }
        call.node.migrationThread.send(transfer, with: call.node.encryption.clusterConnector(call.worker.configuration))
        {
            core.post(
                .perform { executor in
                    guard !copies else { return executor.handle(.answer(ticket, reply(transfer.result.failure))) }
                    finish(departure, executor) { executor, reply in executor.handle(.answer(ticket, reply)) }
                },
                to: worker
            )
        }
    }

    /// Repair tools also send the keys of a slot that is not open. Any other target may have any of its names.
    private static func isWithinCluster(_ slot: Int, _ options: MigrateOptions, _ call: Call) -> Bool {
        guard let map = call.executor.slotMap else { return false }
        return call.executor.presence(ofSlot: slot) != .served
            || map.members.contains { member in
                member.host == options.target.host
                    && map.endpoint(of: member.index).map {
                        ["\($0.port)", "\($0.tlsPort)"].contains(options.target.port)
                    } == true
            }
    }

    /// A transfer whose keys leave this node.
    private struct Departure {
        let transfer: Transfer
        let database: Int
        let wasReplica: Bool
        let staysInCluster: Bool
    }

    /// Ends a transfer, and passes the reply to `answer`. If keys must be removed while CLIENT PAUSE is the only pause,
    /// tries again later.
    private static func finish(
        _ departure: Departure,
        _ executor: Executor,
        answer: @escaping @Sendable (Executor, [UInt8]) -> Void
    ) {
        var result: [UInt8]?
        executor.withPartitions(executor.core.partitions.all) {
            let conditions = executor.core.conditions.current
            let arrived = Set(departure.transfer.result.arrived)
            if conditions.isReplica, !departure.wasReplica {
                // This node became a replica during the transfer. Its new primary still has the keys, so they stay.
                handOver(departure, removing: [], executor)
                result = Array("-READONLY You can't write against a read only replica.\r\n".utf8)
            } else if arrived.isEmpty || !conditions.pauses.keys.allSatisfy({ $0 == .client || $0 == .gateway })
                || conditions.pauses.isEmpty
            {
                // A failover or a shutdown waits for keys in transit, so their pauses must not delay the removal.
                handOver(departure, removing: arrived, executor)
                result = reply(departure.transfer.result.failure)
            }
        }
        guard let result else { return executor.maintainer.afterNextTick { finish(departure, $0, answer: answer) } }
        answer(executor, result)
    }

    /// Removes the keys with these indices, and unblocks all keys of the transfer. All partitions must be locked.
    private static func handOver(_ departure: Departure, removing removed: Set<Int>, _ executor: Executor) {
        let (call, database) = (executor.call, departure.database)
        call.database = database
        if departure.transfer.keepsExpired { for keyspace in call.keyspaces { keyspace.lazyExpiry = .ignore } }
        for (index, keyCopy) in departure.transfer.keyCopies.enumerated() {
            keyCopy.key.withBytes { bytes in
                let key = executor.core.partitions.key(bytes, in: database)
                if removed.contains(index) { executor.preserve(key, in: database) }
                if removed.contains(index), call.keyspace(of: key).remove(key, in: database, lazily: true) {
                    if departure.staysInCluster {
                        executor.keyEvents.removingMovedKeys { call.didChange(key, .deleted) }
                        call.propagateMove()
                    } else {
                        call.didChange(key, .deleted)
                    }
                    call.propagate("DEL", key)
                }
                if departure.staysInCluster { executor.core.pinnedKeys.add(-1, to: [key.hash]) }
                executor.endTransit(of: [key])
            }
        }
        if departure.transfer.keepsExpired { executor.applyExpiryMode() }
        executor.resumeDeferred()
    }

    private static func reply(_ failure: Transfer.Failure?) -> [UInt8] {
        let reply = ReplyBuffer()
        write(failure, to: reply)
        return reply.unsent.array
    }

    private static func write(_ failure: Transfer.Failure?, to reply: ReplyBuffer) {
        switch failure {
        case nil: reply.ok()
        case .connecting: reply.error("IOERR error or timeout connecting to the client")
        case .writing: reply.error("IOERR error or timeout writing to target instance")
        case .reading: reply.error("IOERR error or timeout reading to target instance")
        case .refused(let text):
            text.withBytes { reply.error("ERR Target instance replied with error: ", quoting: $0) }
        }
    }
}

/// The options of MIGRATE.
private struct MigrateOptions {
    private static let firstOption = 6
    private static let defaultTimeoutMilliseconds: Int64 = 1000

    private(set) var copies = false
    private(set) var replaces = false
    let target: TransferTarget
    let database: Int64
    let timeoutMilliseconds: Int64
    private(set) var keyPositions: Range<Int> = 3..<4

    init(_ call: Call) throws(CommandError) {
        let arguments = call.arguments
        var credentials: [[UInt8]] = []
        var index = Self.firstOption
        while index < arguments.count {
            let word = arguments[index]
            if word.isWord("COPY") {
                copies = true
            } else if word.isWord("REPLACE") {
                replaces = true
            } else if let count = Self.credentialCount(word) {
                guard index + count < arguments.count else { throw .syntax }
                credentials = (1...count).map { arguments[index + $0].array }
                index += count
            } else if word.isWord("KEYS") {
                guard arguments[3].isEmpty else {
                    throw .text(
                        "ERR When using MIGRATE KEYS option, the key argument must be set to the empty string"
                    )
                }
                keyPositions = index + 1..<arguments.count
                break
            } else {
                throw .syntax
            }
            index += 1
        }
        let timeout = try call.integer(5)
        database = try call.integer(4)
        timeoutMilliseconds = timeout > 0 ? timeout : Self.defaultTimeoutMilliseconds
        target = TransferTarget(host: arguments[1].text, port: arguments[2].text, credentials: credentials)
    }

    /// Returns the number of arguments after AUTH or AUTH2; nil for another word.
    private static func credentialCount(_ word: Bytes) -> Int? {
        word.isWord("AUTH") ? 1 : word.isWord("AUTH2") ? 2 : nil
    }

    /// Returns the positions of the keys: after KEYS, or argument 3. Returns none if both are given.
    static func keyPositions(_ arguments: Arguments) -> [Int] {
        guard arguments.count > 3 else { return [] }
        guard let keyword = optionPositions(arguments).first(where: { arguments[$0].isWord("KEYS") }) else {
            return [3]
        }
        return arguments[3].isEmpty ? Array(keyword + 1..<arguments.count) : []
    }

    /// Returns the positions of passwords and user names.
    static func secretPositions(_ arguments: Arguments) -> [Int] {
        optionPositions(arguments).flatMap { position in
            credentialCount(arguments[position]).map { Array(position + 1...position + $0) } ?? []
        }
    }

    /// Returns the positions of options. The arguments after KEYS are keys, not options.
    private static func optionPositions(_ arguments: Arguments) -> [Int] {
        var positions: [Int] = []
        var index = firstOption
        while index < arguments.count {
            positions.append(index)
            if arguments[index].isWord("KEYS") { break }
            index += 1 + (credentialCount(arguments[index]) ?? 0)
        }
        return positions
    }
}
