// Commands about replication: REPLICAOF, ROLE, WAIT, and those that replicas send.

internal import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusKeyspace
internal import ApusLink
internal import ApusPersistence
internal import ApusProtocol
internal import ApusServer
internal import ApusStorage
internal import ApusSystem
internal import ApusTransactions
internal import Synchronization

enum ReplicationCommands {
    static let all = [replicaof, slaveof, role, failover, wait, psync, sync, replconf]

    // MARK: Roles

    static let replicaof = Command(
        "replicaof",
        "Makes this server a replica of another one, or a primary.",
        arity: .exactly(3),
        flags: [.admin, .noscript, .stale, .noAsyncLoading],
        traits: .endsLoading,
        group: .server,
        since: "5.0.0",
        scope: .nothing,
        syntax: "args(host-port{<host> <port:integer>} | no-one{NO ONE})"
    ) { call throws(CommandError) in try changePrimary(call) }

    static let slaveof = Command(
        "slaveof",
        "Makes this server a replica of another one, or a primary. This is the old name of REPLICAOF.",
        arity: .exactly(3),
        flags: [.admin, .noscript, .stale, .noAsyncLoading],
        traits: .endsLoading,
        group: .server,
        since: "1.0.0",
        status: .deprecated(since: "5.0.0", replacedBy: "`REPLICAOF`"),
        scope: .nothing,
        syntax: "args(host-port{<host> <port:integer>} | no-one{NO ONE})"
    ) { call throws(CommandError) in try changePrimary(call) }

    private static func changePrimary(_ call: Call) throws(CommandError) {
        guard !call.isClusterEnabled else { throw .text("ERR REPLICAOF not allowed in cluster mode.") }
        let (node, arguments) = (call.node, call.arguments)
        guard node.replication.failover == nil else { throw .text("ERR REPLICAOF not allowed while failing over.") }
        var client: String { call.client?.description(for: node.log) ?? "append-only file" }
        if arguments[1].isWord("NO"), arguments[2].isWord("ONE") {
            guard node.replication.primary != nil else {
                if call.executor.standbyMode.isOn, !call.executor.isReplaying { throw call.refusalToLead }
                return call.reply.ok()
            }
            node.log.notice("MASTER MODE enabled (user request from '\(client)')")
            node.replication.announce(nil)
            return answer(call) { node.replication.follow(nil, then: $0) }
        }
        guard call.client?.isReplica != true else { throw .text("ERR Command is not valid when client is a replica.") }
        guard let port = parseInteger(arguments[2]), (0...65535).contains(port) else {
            throw .text("ERR Invalid master port")
        }
        let address = SocketAddress(host: arguments[1].text, port: Int(port))
        guard node.replication.primary != address else {
            return call.reply.simple("OK Already connected to specified master")
        }
        node.log.notice("REPLICAOF \(address.description) enabled (user request from '\(client)')")
        node.replication.announce(address)
        answer(call) { node.replication.follow(address, then: $0) }
    }

    /// Runs `body` at once, and replies OK when `body` calls the closure that it receives.
    private static func answer(_ call: Call, _ body: (@escaping @Sendable () -> Void) -> Void) {
        let (core, ticket) = (call.node.core, call.leaveGap(pausesTransaction: true))
        body { core.post(.answer(ticket, Array("+OK\r\n".utf8)), to: ticket.worker) }
    }

    static let role = Command(
        "role",
        "Returns the role of this server, and its connections for replication.",
        arity: .exactly(1),
        flags: [.noscript, .loading, .stale, .fast],
        group: .server,
        since: "2.8.12",
        categories: ["admin", "dangerous"],
        scope: .nothing
    ) { call throws(CommandError) in
        let (reply, replication) = (call.reply, call.node.replication)
        if let primary = replication.primary {
            let status = replication.status
            reply.array(5)
            reply.bulk("slave")
            reply.bulk(primary.host)
            reply.integer(primary.port)
            reply.bulk(status.phase.rawValue)
            return reply.integer(status.phase == .connected ? call.node.storage.changeLog.endOffset : -1)
        }
        reply.array(3)
        reply.bulk("master")
        reply.integer(call.node.storage.changeLog.endOffset)
        let replicas = replication.replicas.filter { $0.phase == .online }
        reply.array(replicas.count)
        for replica in replicas {
            reply.array(3)
            for word in [replica.host, "\(replica.port)", "\(replica.offset)"] { reply.bulk(word) }
        }
    }

    static let wait = Command(
        "wait",
        "Waits until replicas have all changes of this client.",
        arity: .exactly(3),
        flags: .blocking,
        traits: .notInScriptsOfRedis70,
        routing: .shards(.minimum),
        group: .generic,
        since: "3.0.0",
        categories: ["connection"],
        tips: ["request_policy:all_shards", "response_policy:agg_min"],
        scope: .nothing,
        syntax: "<numreplicas:integer> <timeout:integer>"
    ) { call throws(CommandError) in
        let node = call.node
        guard node.replication.primary == nil else {
            throw .text(
                """
                ERR WAIT cannot be used with replica instances. Please also note that since Redis 4.0 if a replica is \
                configured to be writable (which is not the default) writes to replicas are just local and are not \
                propagated.
                """
            )
        }
        let wanted = try call.integer(1, in: Int64.min...Int64.max, orThrow: .notAnInteger)
        let deadline = try call.deadline(milliseconds: 2)
        let offset = call.changeOffset
        let count = node.replication.countConfirmed(offset)
        guard call.executor.mayWait, count < wanted else { return call.reply.integer(count) }
        node.replication.askForOffsets()
        node.storage.confirmationWaits.add(call, until: deadline) { isLate in
            guard node.replication.primary == nil else { return Array("-\(Executor.roleChangeText)\r\n".utf8) }
            let count = node.replication.countConfirmed(offset)
            return count >= wanted || isLate ? Array(":\(count)\r\n".utf8) : nil
        }
    }

    // MARK: From replicas

    static let psync = Command(
        "psync",
        "Sends a replica the changes after an offset, or a snapshot and all later changes.",
        arity: .atLeast(3),
        flags: [.admin, .noscript, .noAsyncLoading, .noMulti],
        group: .server,
        since: "2.8.0",
        complexity: "",
        scope: .nothing,
        syntax: "<replicationid> <offset:integer>"
    ) { call throws(CommandError) in
        guard let next = parseInteger(call.arguments[2]) else {
            call.node.log.warning("Replica \(call.session.address) asks for synchronization but with a wrong offset")
            throw .notAnInteger
        }
        if call.arguments.count > 3, call.arguments[3].isWord("FAILOVER") { return try promote(call, next: next) }
        guard try becomeReplica(call) else { return }
        let (id, worker, log) = (call.session.id, call.worker.index, call.node.storage.changeLog)
        let name = call.arguments[1].text
        if next > 0, let history = log.addReader(id, continuing: name, from: next - 1, worker: worker) {
            call.node.replication.count(\.partial)
            call.node.log.notice("Partial resynchronization request from \(call.session.address) accepted.")
            return confirm(
                history + offsets(call, continuing: name),
                from: next - 1,
                to: id,
                call.leaveGap(),
                call.node
            )
        }
        // A replica may have less than a member that takes it for a primary.
        guard call.client?.replica?.knownEpoch == nil || call.node.replication.primary == nil else {
            throw .text("NOMASTERLINK Can't SYNC while not connected with my master")
        }
        if let client = call.client, let claim = client.replica?.claim(from: client.peer.host),
            call.node.replication.defersCopy(for: claim, call.configuration)
        {
            throw .text("NOMASTERLINK This replica stalls, and gets a full copy when it is fit again")
        }
        if name != "?" { call.node.replication.count(\.refusedPartial) }
        requestSnapshot(for: call, wantsPosition: true)
    }

    /// The last words of +CONTINUE: the offset at which a member of the cluster has caught up with this primary, and the
    /// offset at which this node has left the history that the replica has asked for.
    private static func offsets(_ call: Call, continuing name: String) -> String {
        guard let replica = call.client?.replica else { return "" }
        let (log, isPrimary) = (call.node.storage.changeLog, call.node.replication.primary == nil)
        if replica.knownEpoch != nil {
            replica.catchUpOffset = isPrimary ? log.endOffset : Resynchronization.validOffsets.upperBound
        }
        if replica.understandsBranchOffset, case let history = log.history, history.id != name {
            return " \(replica.catchUpOffset) \(history.previousEnd)"
        }
        return replica.knownEpoch == nil ? "" : " \(replica.catchUpOffset)"
    }

    /// Makes this replica a primary, because its own primary wants to become its replica.
    private static func promote(_ call: Call, next: Int64) throws(CommandError) {
        let (node, name) = (call.node, call.arguments[1].text)
        guard next > 0 else { throw .valueOutOfRange }
        guard node.replication.primary != nil else {
            throw .text("ERR PSYNC FAILOVER can't be sent to a master.")
        }
        guard name == node.storage.changeLog.history.id else {
            throw .text("ERR PSYNC FAILOVER replid must match my replid.")
        }
        guard try becomeReplica(call) else { return }
        node.log.notice("Failover request received for replid \(name).")
        let (id, worker, ticket) = (call.session.id, call.worker.index, call.leaveGap())
        node.replication.follow(nil) {
            guard let history = node.storage.changeLog.addReader(id, continuing: name, from: next - 1, worker: worker)
            else {
                // The change log cannot continue from the requested offset, so the former primary needs a snapshot.
                node.core.post(.answer(ticket, []), to: worker)
                return node.core.post(.perform { $0.worker.requestSnapshot(for: id, wantsPosition: true) }, to: worker)
            }
            node.replication.count(\.partial)
            confirm(history, from: next - 1, to: id, ticket, node)
        }
    }

    /// Replies +CONTINUE, and makes the client a replica before its next command runs.
    private static func confirm(_ history: String, from offset: Int64, to id: Int64, _ ticket: Ticket, _ node: Node) {
        node.core.post(
            .perform { executor in
                executor.handle(.answer(ticket, Array("+CONTINUE \(history)\r\n".utf8)))
                executor.worker.beginFeeding(id, from: offset)
            },
            to: ticket.worker
        )
    }

    static let sync = Command(
        "sync",
        "Sends a replica a snapshot and all later changes.",
        arity: .exactly(1),
        flags: [.admin, .noscript, .noAsyncLoading, .noMulti],
        group: .server,
        since: "1.0.0",
        complexity: "",
        scope: .nothing
    ) { call throws(CommandError) in
        if try becomeReplica(call) { requestSnapshot(for: call, wantsPosition: false) }
    }

    /// Checks that the client may synchronize, and gives it a `Replica`. Returns false if the client has already begun
    /// to synchronize, or if the command comes from a file, from the primary or from the source of a migration.
    private static func becomeReplica(_ call: Call) throws(CommandError) -> Bool {
        guard let client = call.client, !client.isSynchronized, !client.sendsChanges else { return false }
        let replication = call.node.replication
        let claim = client.replica?.claim(from: client.peer.host)
        // The roster comes before the flag that this node yields, which is set earlier.
        let isAdmitted = claim.flatMap { claim in replication.cluster?.roster.withLock { $0.admits(claim) } } ?? true
        if replication.primary != nil && replication.status.phase != .connected
            || !replication.writeQuorum.admits(replicaKnowing: client.replica?.knownEpoch) || !isAdmitted
        {
            throw .text("NOMASTERLINK Can't SYNC while not connected with my master")
        }
        guard !client.hasOutput, call.reply.isEmpty else {
            throw .text("ERR SYNC and PSYNC are invalid with pending output")
        }
        return client.becomeReplica() != nil
    }

    /// Sends an RDB file without keys. The changes follow, as for `redis-cli --replica`, unless the client has set
    /// `rdb-only`, as for `redis-cli --functions-rdb`.
    private static func sendFileWithoutKeys(_ call: Call, wantsPosition: Bool) {
        guard let replica = call.client?.replica else { return }
        let (node, includesFunctions) = (call.node, replica.wantedContent == .functions)
        guard !replica.wantsOnlySnapshot else {
            fileWithoutKeys(includesFunctions: includesFunctions, node).withBytes { call.reply.append($0) }
            call.session.obstacles.insert(.closing)
            return
        }
        // With PSYNC, the client would take itself for a complete copy.
        guard !wantsPosition else { return call.reply.error("ERR Filtered replica requires rdb-only") }
        replica.confirmsOffsets = false
        let (id, ticket, log) = (call.session.id, call.leaveGap(), node.storage.changeLog)
        let begin: @Sendable (Executor) -> Void = { executor in
            var (offset, file): (Int64, [UInt8]) = (0, [])
            executor.withPartitions(node.core.partitions.all) {
                log.keep(executor)
                log.selectAgain()
                (offset, file) = (log.endOffset, fileWithoutKeys(includesFunctions: includesFunctions, node))
                log.addReader(id, from: offset, worker: ticket.worker)
            }
            executor.handle(.answer(ticket, file))
            executor.worker.beginFeeding(id, from: offset)
        }
        node.core.post(.perform(begin), to: ticket.worker)
    }

    /// Returns the file with its length before it.
    private static func fileWithoutKeys(includesFunctions: Bool, _ node: Node) -> [UInt8] {
        var file: [UInt8] = []
        var encoder = RDBFileEncoder(version: .redis7, compresses: true, hasChecksum: true, facts: []) {
            file.append($0)
        }
        for source in node.core.scripts.librarySources where includesFunctions {
            source.withBytes { encoder.write(library: $0) }
        }
        encoder.finish()
        return "$\(file.count)\r\n".utf8 + file
    }

    private static func requestSnapshot(for call: Call, wantsPosition: Bool) {
        guard let client = call.client, client.replica?.wantedContent == .everything else {
            return sendFileWithoutKeys(call, wantsPosition: wantsPosition)
        }
        call.node.log.notice("Replica \(client.address) asks for synchronization")
        call.node.replication.count(\.full)
        call.worker.requestSnapshot(for: client.id, wantsPosition: wantsPosition)
    }

    static let replconf = Command(
        "replconf",
        "Sets the options of a replica's connection, and confirms offsets.",
        arity: .atLeast(1),
        flags: [.admin, .noscript, .loading, .stale, .allowBusy],
        group: .server,
        since: "3.0.0",
        status: .system,
        scope: .nothing
    ) { call throws(CommandError) in
        let arguments = call.arguments
        guard arguments.count % 2 == 1 else { throw .syntax }
        if arguments.count > 1, arguments[1].isWord("ACK") { return confirm(call) }
        if arguments.count == 3, arguments[1].isWord("HOLD-DECISIONS") { return try holdDecisions(call) }
        if arguments.count > 1, arguments[1].isWord("GETACK") {
            if call.client?.isPrimary == true { call.worker.primaryFeed.requestConfirmation() }
            return
        }
        for index in stride(from: 1, to: arguments.count, by: 2) {
            let length = arguments[index + 1].count
            guard length <= 255 || !arguments[index].isWord("ip-address") else {
                return call.reply.error(
                    "ERR REPLCONF ip-address provided by replica instance is too long: \(length) bytes"
                )
            }
            guard try setOption(call, at: index) else {
                return call.reply.error("ERR Unrecognized REPLCONF option: ", quoting: arguments[index])
            }
        }
        call.reply.ok()
    }

    /// Applies the REPLCONF option at argument `index`. Returns false if the option is unknown.
    private static func setOption(_ call: Call, at index: Int) throws(CommandError) -> Bool {
        let (option, value) = (call.arguments[index], call.arguments[index + 1])
        func replica() -> Replica {
            // The options of a session that cannot be a replica are only checked.
            call.client?.becomeReplica() ?? Replica()
        }
        if option.isWord("listening-port") {
            replica().port = try call.integer(index + 1, in: 0...65535, orThrow: .notAnInteger)
        } else if option.isWord("ip-address") {
            // These bytes have a meaning in INFO.
            guard !value.text.utf8.contains(where: { $0 <= 32 || ",=".utf8.contains($0) }) else {
                throw .text("ERR REPLCONF ip-address provided by replica instance is no address or host name")
            }
            replica().announcedHost = value.text
        } else if option.isWord("capa") {
            if value.isWord("eof") { replica().understandsEndMark = true }
            if value.isWord("branch-offset") { replica().understandsBranchOffset = true }
        } else if option.isWord("rdb-only") {
            let error = CommandError.text("ERR value is out of range, value must between 0 and 1")
            replica().wantsOnlySnapshot = try call.integer(index + 1, in: 0...1, orThrow: error) == 1
        } else if option.isWord("rdb-filter-only") {
            let parts = value.text.split(separator: " ")
            guard parts.allSatisfy({ $0.lowercased() == "functions" }) else {
                throw .text("ERR Unsupported rdb-filter-only option")
            }
            replica().wantedContent = parts.isEmpty ? .nothing : .functions
        } else if option.isWord("version") {
            let numbers = value.text.split(separator: ".", omittingEmptySubsequences: false).map { UInt8($0) }
            guard numbers.count == 3, !numbers.contains(nil), let major = numbers[0] else {
                throw .text("ERR Unrecognized version format")
            }
            (replica().reader, replica().followsOpenSlots) = (major >= 9 ? .valkey9 : .valkey8, major >= 8)
        } else if option.isWord("primary-epoch"), call.isClusterEnabled {
            guard let epoch = UInt64(value.text) else { throw .notAnInteger }
            replica().knownEpoch = epoch
        } else if option.isWord("node-run"), call.isClusterEnabled {
            guard let run = UInt16(value.text).flatMap(RunID.init) else { throw .notAnInteger }
            replica().run = run
        } else if option.isWord("redis-history") {
            // The reply OK says that this server records only forms that mean the same in Redis.
        } else if option.isWord("expected-node-id") {
            guard call.node.core.conditions.current.slotMap?.ownID?.description == value.text else {
                throw .text("WRONGNODE This server is not that node")
            }
        } else if option.isWord("set-cluster-node-id") {
            try call.requireCluster()
            replica().nodeID = NodeID(value.text)
        } else {
            return false
        }
        return true
    }

    /// Handles `REPLCONF HOLD-DECISIONS <milliseconds>`. It belongs here because the user of a backup may use REPLCONF.
    private static func holdDecisions(_ call: Call) throws(CommandError) {
        let (milliseconds, now) = (try call.integer(2, in: 0...60_000), call.executor.now)
        let counts = call.node.core.transactions.holdDecisions(
            until: now + Int64(milliseconds),
            for: call.session.id,
            at: now
        )
        call.reply.array(2)
        call.reply.integer(counts.open)
        call.reply.integer(counts.total)
    }

    /// Handles `REPLCONF ACK <offset> [FACK <offset>]`, which has no reply.
    private static func confirm(_ call: Call) {
        let arguments = call.arguments
        guard let client = call.client, client.isReplica, let offset = parseInteger(arguments[2]),
            Resynchronization.validOffsets.contains(offset)
        else { return }
        let synced = arguments.count > 4 && arguments[3].isWord("FACK") ? parseInteger(arguments[4]) : nil
        call.worker.replicaDidConfirm(client, offset: offset, syncedOffset: synced)
    }
}
