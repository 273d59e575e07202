// CLUSTER RECOVERY: the steps of `apus cluster recover` that no other command takes.

internal import ApusArchiver
internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusServer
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
        syntax: "<step> [<record>]"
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
        case ("ADOPT", 3):
            do { try call.node.archiver.giveConsent() } catch { return call.reply.error("ERR \(error)") }
            call.reply.ok()
        case ("OUTRANK", 3):
            try call.askCluster(isChange: true) { context, reply in
                context.state.outrankLostNodes(at: context.now)
                reply.ok()
            }
        default: throw .text("ERR Use `apus cluster recover`")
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
