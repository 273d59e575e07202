// CLUSTER RECOVERY: the steps of `apus cluster recover` that no other command takes.

internal import ApusArchiver
internal import ApusCluster
internal import ApusCommands
internal import ApusCoordination
internal import ApusEngine
internal import ApusProtocol
internal import ApusServer
internal import ApusSystem
internal import ApusTransactions

enum RecoveryCommand {
    static let recovery = Command(
        "cluster|recovery",
        "An internal command of `apus cluster recover`.",
        arity: .atLeast(3),
        flags: [.admin, .noscript, .noMulti, .stale],
        group: .server,  // The replies of this group do not wait for the write quorum, which may be lost.
        since: "7.0.0",
        tips: ["nondeterministic_output"],
        scope: .everything,
        syntax: "<step> [<argument>...]"
    ) { call throws(CommandError) in
        try call.requireCluster()
        switch (call.arguments[2].text.uppercased(), call.arguments.count) {
        case ("ENTER", 3):
            call.session.isRecovering = true
            call.reply.ok()
        case ("RECORDS", 3):
            let records = call.executor.core.transactions.records
            call.reply.array(records.count)
            for record in records { record.encoded.withBytes { call.reply.bulk($0) } }
        case ("DECIDE", 4): try decide(call)
        case ("FENCE", 4):
            let run = try number(call)
            call.executor.core.conditions.change { $0.recoveryRun = max($0.recoveryRun, run) }
            call.session.recoveryRun = run
            call.reply.ok()
        case ("STATE", 3): try writeState(call)
        case ("NOTE", 4), ("NOTE", 5):
            guard call.arguments[3].count <= SharedTable.nameByteLimit else { throw .text("ERR The name is too long") }
            let key = RecoveryRecord.key(call.arguments[3].text)
            let value = call.arguments.count == 5 ? call.arguments[4].array : nil
            guard value?.count ?? 0 <= 16 else { throw .text("ERR The value is too long") }
            try call.askCluster(isChange: true) { context, reply in
                // Only the primary lowers its quorum, and only a known record ends, so the table cannot grow at will.
                let isOwn = key == RecoveryRecord.quorumKey(of: context.state.myself.id)
                if value == nil ? context.state.sharedTable[key]?.value != nil : isOwn {
                    context.state.record([key: value], at: context.now)
                }
                reply.ok()
            }
        case ("ARCHIVE", 3): writeUploads(call)
        case ("ADOPT", 3), ("ADOPT", 4):
            let time = call.arguments.count == 4 ? try number(call) : nil
            do { try call.node.archiver.giveConsent(from: time) } catch { return call.reply.error("ERR \(error)") }
            call.reply.ok()
        case ("OUTRANK", 3):
            try call.askCluster(isChange: true) { context, reply in
                context.state.outrankLostNodes(at: context.now)
                reply.ok()
            }
        default: throw .text("ERR Use `apus cluster recover`")
        }
    }

    private static func number(_ call: Call) throws(CommandError) -> Int64 {
        guard let number = parseInteger(call.arguments[3]), (1..<LogicalClock.limit).contains(number) else {
            throw .text("ERR The argument is no number of a run, or no logical time")
        }
        return number
    }

    /// Writes what the tool cannot learn from CLUSTER NODES and INFO.
    private static func writeState(_ call: Call) throws(CommandError) {
        let (run, time) = (call.executor.core.conditions.current.recoveryRun, call.node.archiver.clock.time())
        try call.askCluster(isChange: false) { context, reply in
            let (state, losses) = (context.state, context.state.sharedTable.dataLosses)
            let isBlank = state.sharedTable[RecoveryRecord.blankKey(of: state.myself.id)]?.value != nil
            reply.map(5)
            for (name, number) in [("run", run), ("time", time), ("blank", isBlank ? 1 : 0)] {
                reply.bulk(name)
                reply.integer(number)
            }
            reply.bulk("shards")
            reply.map(state.nodes.indices.count)
            for index in state.nodes.indices {
                reply.bulk(state.nodes[index].id.description)
                reply.bulk("\(state.nodes[index].shard)")
            }
            reply.bulk("losses")
            reply.array(losses.count)
            for loss in losses {
                reply.array(2)
                for bytes in [loss.key.name, loss.value] { bytes.withBytes(reply.bulk) }
            }
        }
    }

    /// Hurries the uploads, and tells how far they have come. The reply is null without an archive.
    private static func writeUploads(_ call: Call) {
        guard let uploads = call.node.archiver.hurryUploads() else { return call.reply.null() }
        let fields = [
            ("time", uploads.time ?? 0), ("restorable", uploads.restorableTime ?? 0),
            ("bytes", Int64(uploads.byteCount)),
        ]
        call.reply.map(fields.count)
        for (name, number) in fields {
            call.reply.bulk(name)
            call.reply.integer(number)
        }
    }

    /// Gives a participant the decision of a lost home. It then commits the transaction as the home would have.
    private static func decide(_ call: Call) throws(CommandError) {
        guard let record = try? Record(call.arguments[3]), case .decision(let decision) = record else {
            throw .text("ERR The argument is no decision")
        }
        let (shard, table) = (ShardAccess(call.executor), call.executor.core.transactions)
        guard !call.executor.core.conditions.current.isReplica else {
            throw .text("READONLY Only a primary takes a decision")
        }
        if table.prepared(decision.id) != nil {
            shard.log(record.encoded)
            shard.recordChanges()
            table.apply(record, at: call.executor.now)
        }
        call.reply.ok()
    }
}
