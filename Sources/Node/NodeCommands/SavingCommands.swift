// Commands about saving the data to the RDB file and the append-only file.

internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusServer
internal import ApusStorage
internal import Synchronization

enum SavingCommands {
    static let all = [save, bgsave, lastsave, bgrewriteaof, waitaof]

    static let save = Command(
        "save",
        "Saves all data to the RDB file, and replies when this is done.",
        arity: .exactly(1),
        flags: [.admin, .noscript, .noAsyncLoading, .noMulti],
        routing: .shards(.agreement),
        group: .server,
        since: "1.0.0",
        complexity: "O(N) where N is the total number of keys in all databases",
        scope: .nothing
    ) { call throws(CommandError) in
        // Only this client waits for the end of the save.
        let (ticket, core) = (call.leaveGap(), call.executor.core)
        let isStarted = call.node.storage.saver.start(call.configuration, now: call.executor.now) { isSaved in
            core.post(.answer(ticket, Array((isSaved ? "+OK\r\n" : "-ERR\r\n").utf8)), to: ticket.worker)
        }
        if !isStarted {
            core.post(.answer(ticket, Array("-ERR Background save already in progress\r\n".utf8)), to: ticket.worker)
        }
    }

    static let bgsave = Command(
        "bgsave",
        "Starts to save all data to the RDB file in the background.",
        arity: .atLeast(1),
        flags: [.admin, .noscript, .noAsyncLoading],
        routing: .shards(.agreement),
        group: .server,
        since: "1.0.0",
        history: ["3.2.2": "Takes `SCHEDULE`.", "8.1.0": "Takes `CANCEL`."],
        scope: .nothing,
        syntax: "[operation(SCHEDULE@3.2.2 | CANCEL@8.1.0)]"
    ) { call throws(CommandError) in
        if call.arguments.count == 2, call.arguments[1].isWord("CANCEL") { return try cancel(call) }
        let schedules = call.arguments.count == 2 && call.arguments[1].isWord("SCHEDULE")
        guard schedules || call.arguments.count == 1 else { throw .syntax }
        if call.executor.isInTransaction, call.node.storage.saver.status.startTime == nil {
            call.node.storage.saver.schedule()
            call.reply.simple("Background saving scheduled")
        } else if call.node.storage.saver.start(
            call.configuration,
            now: call.executor.now,
            confirmingTo: call.leaveGap()
        ) {
            return
        } else if call.node.storage.saver.status.startTime != nil
            || call.node.replication.isSendingSnapshot && !schedules
        {
            throw .text("ERR Background save already in progress")
        } else if schedules {
            call.node.storage.saver.schedule()
            call.reply.simple("Background saving scheduled")
        } else {
            throw .text(
                "ERR Another child process is active (AOF?): can't BGSAVE right now. Use BGSAVE SCHEDULE in order to schedule a BGSAVE whenever possible."
            )
        }
    }

    private static func cancel(_ call: Call) throws(CommandError) {
        switch call.node.storage.saver.cancel() {
        case .running: call.reply.simple("Background saving cancelled")
        case .scheduled: call.reply.simple("Scheduled background saving cancelled")
        case nil: throw .text("ERR Background saving is currently not in progress or scheduled")
        }
    }

    static let lastsave = Command(
        "lastsave",
        "Returns the Unix time of the last successful save.",
        arity: .exactly(1),
        flags: [.loading, .stale, .fast],
        group: .server,
        since: "1.0.0",
        categories: ["admin", "dangerous"],
        tips: ["nondeterministic_output"],
        scope: .nothing
    ) { call throws(CommandError) in
        call.reply.integer(call.node.storage.saver.status.lastSaveDate)
    }

    static let bgrewriteaof = Command(
        "bgrewriteaof",
        "Starts to rewrite the append-only file in the background.",
        arity: .exactly(1),
        flags: [.admin, .noscript, .noAsyncLoading],
        routing: .shards(.agreement),
        group: .server,
        since: "1.0.0",
        scope: .nothing
    ) { call throws(CommandError) in
        let log = call.node.storage.appendOnlyFile
        guard log.status.withLock({ $0.rewriteStart }) == nil else {
            throw .text("ERR Background append only file rewriting already in progress")
        }
        if !call.executor.isInTransaction, log.startRewrite(call.configuration) {
            call.reply.simple("Background append only file rewriting started")
        } else {
            log.status.withLock { $0.isRewriteScheduled = true }
            call.reply.simple("Background append only file rewriting scheduled")
        }
    }

    static let waitaof = Command(
        "waitaof",
        "Waits until the disk, and the disks of replicas, have all changes of this client.",
        arity: .exactly(4),
        flags: .blocking,
        routing: .shards(.minimum),
        group: .generic,
        since: "7.2.0",
        categories: ["connection"],
        tips: ["request_policy:all_shards", "response_policy:agg_min"],
        scope: .nothing,
        syntax: "<numlocal:integer> <numreplicas:integer> <timeout:integer>"
    ) { call throws(CommandError) in
        let outOfRange = CommandError.text("ERR value is out of range, value must between 0 and 1")
        let wantsLocal = try call.integer(1, in: 0...1, orThrow: outOfRange) == 1
        let replicaCount = try call.integer(2, in: 0...Int64(Int32.max), orThrow: .valueOutOfRange)
        let deadline = try call.deadline(milliseconds: 3)
        let (node, log) = (call.node, call.node.storage.appendOnlyFile)
        guard node.replication.primary == nil else {
            throw .text(
                """
                ERR WAITAOF cannot be used with replica instances. Please also note that writes to replicas are just \
                local and are not propagated.
                """
            )
        }
        let refusal: StaticString = "ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled."
        guard !wantsLocal || log.status.withLock({ $0.isOn }) else { throw .text(refusal) }
        let (fileOffset, offset) = (log.endOffset, call.changeOffset)
        let reply: ConfirmationWaits.Reply = { isLate in
            guard node.replication.primary == nil else { return Array("-\(Executor.roleChangeText)\r\n".utf8) }
            let (isOn, hasBase) = log.status.withLock { ($0.isOn, $0.hasBase) }
            guard isOn || !wantsLocal else { return Array("-\(refusal)\r\n".utf8) }
            let isLocal = isOn && hasBase && log.durableOffset >= fileOffset
            let count = node.replication.countConfirmed(offset, isSynced: true)
            guard isLate || (isLocal || !wantsLocal) && count >= replicaCount else { return nil }
            return Array("*2\r\n:\(isLocal ? 1 : 0)\r\n:\(count)\r\n".utf8)
        }
        if let reply = reply(!call.executor.mayWait) { return reply.withBytes { call.reply.append($0) } }
        if wantsLocal { log.hurry() }
        if replicaCount > 0 { node.replication.askForOffsets() }
        node.storage.confirmationWaits.add(call, until: deadline, reply)
    }
}
