// The internal commands of a standby (docs/internals/standby.md). They also work outside of cluster mode.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusServer
internal import Synchronization

enum StandbyCommands {
    static let all = [order, batch, flush, read]

    static let order = Command(
        "cluster|standby",
        "An internal command of `apus cluster switch`, `promote` and `standby`.",
        arity: .atLeast(4),
        flags: [.admin, .noscript, .noMulti, .stale],
        group: .server,  // The replies of this group do not wait for the write quorum.
        since: "7.0.0",
        tips: ["nondeterministic_output"],
        scope: .nothing,
        syntax: "<token> <order> [<arg>...]"
    ) { call throws(CommandError) in
        guard let service = call.node.standby.withLock({ $0 }) else {
            throw .text("ERR Only `apus server` can be a standby")
        }
        do {
            guard let fields = try service.outcome(ofOrder: call.arguments.from(2).arrays.map(\.text)) else {
                return call.reply.null()
            }
            call.reply.map(fields.count)
            for (name, value) in fields.sorted(by: <) {
                call.reply.bulk(name)
                call.reply.bulk(value)
            }
        } catch {
            call.reply.error("ERR \(error)")
        }
    }

    static let batch = onAllShards("batch", "begins a batch", syntax: "<record>", arity: 3, traits: .beginsBatch) {
        call throws(CommandError) in
        guard call.executor.isInTransaction, let record = try? StandbyRecord(call.arguments[2]) else { throw .syntax }
        call.executor.standby.beginBatch(leadingTo: record)
        call.reply.ok()
    }

    /// A shard of the source was emptied alone. The slots are those of the source's placement.
    static let flush = onAllShards(
        "flush",
        "removes the keys of some slots",
        syntax: "<database:integer> <slots> <placement>",
        arity: 5
    ) { call throws(CommandError) in
        let (chosen, selected) = (try call.integer(2), call.database)
        guard call.arguments[3].count == SlotSet.byteCount, let rule = PlacementRule(encoded: call.arguments[4].array)
        else { throw .syntax }
        let slots = SlotSet(bitmap: call.arguments[3].array[...])
        call.propagateNothingElse()
        for database in 0..<call.databaseCount where chosen < 0 || chosen == database {
            call.database = database
            removeKeys(call) { slots.contains(rule.placement.slot(of: $0, in: database)) }
        }
        call.database = selected
        call.reply.ok()
    }

    /// It counts as a write, so that it waits for open batches, and sees all shards at one moment.
    static let read = onAllShards(
        "read",
        "reads its record and its number of keys",
        syntax: "",
        arity: 2,
        merge: .concatenation
    ) { call in
        call.reply.array(1)
        call.reply.array(2)
        call.executor.core.standbyRecord.encoded.withBytes(call.reply.bulk)
        call.reply.integer(call.keyspaces.reduce(0) { $0 + $1.totalCount })
    }

    private static func removeKeys(_ call: Call, where isChosen: (Bytes) -> Bool) {
        for keyspace in call.keyspaces {
            var names: [[UInt8]] = []
            keyspace.forEachKey(in: call.database) { if isChosen($0.key) { names.append($0.key.array) } }
            for name in names {
                name.withBytes { bytes in
                    let key = call.executor.core.partitions.key(bytes, in: call.database)
                    call.executor.preserve(key, in: call.database)
                    guard keyspace.remove(key, in: call.database, lazily: true) else { return }
                    call.didChange(key, .deleted)
                    call.propagate("DEL", key)
                }
            }
        }
    }

    private static func onAllShards(
        _ name: String,
        _ purpose: String,
        syntax: String,
        arity: Int,
        traits: CommandTraits = [],
        merge: ReplyMerge = .agreement,
        _ body: @escaping Command.Body
    ) -> Command {
        Command(
            "cluster|standby-\(name)",
            "An internal command, with which a standby \(purpose) on each shard.",
            arity: .exactly(arity),
            flags: [.admin, .write, .noscript],
            traits: traits.union(.usesAllDatabases),
            routing: .shards(merge),
            group: .cluster,
            since: "7.0.0",
            scope: .allKeys,
            syntax: syntax
        ) { call throws(CommandError) in
            // Another session may complete an intent of the applier.
            guard call.executor.isReplaying || call.session.isApplier else {
                throw .text("ERR Only a standby itself sends this command")
            }
            try body(call)
        }
    }
}

extension Call {
    /// For a change that `Admission` does not know as a write. Returns whether it has written the error.
    func refuseOnStandby() -> Bool {
        guard let refusal = executor.standbyMode.refusal, !session.isApplier else { return false }
        reply.error(refusal.text)
        return true
    }
}
