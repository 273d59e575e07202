// The calls of a script that name no keys: those on all shards, messages, and those about the entry node.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol

extension CallDispatcher {
    func performWithoutKeys(_ call: ScriptCall, _ output: ReplyBuffer) throws(AttemptFailure) {
        let (command, arguments) = (call.statement.command, call.statement.words.arguments)
        if command.traits.contains(.selectsDatabase), let number = parseInteger(arguments[1]), number >= 0,
            number < databaseCount
        {
            output.ok()
        } else if command.traits.contains(.publishes) {
            try perform(TentativeCall(call), on: publisher(), slot: nil, output)
        } else if command.routing == .cursor {
            try scan(call, output)
        } else if command.needsAllShards, command.flags.contains(.readonly) || command.traits.contains(.empties) {
            plan.wholeDatabases.formUnion(command.coversDatabase ? DatabaseMask(call.statement.database) : .all)
            _ = try performAcrossShards(call, TentativeCall(call), output)
        } else {
            // Indexes know no drafts.
            let mayAsk = command.traits.contains(.queriesAllShards) && !channel.shards.contains(where: \.hasChanges)
            if mayAsk { try lock([DatabaseMask(0), DatabaseMask(call.statement.database)]) }
            try runOutside(call, mayAskShards: mayAsk, output)
        }
    }

    /// Runs a command that is no part of the transaction, if possible on the entry node.
    func runOutside(_ call: ScriptCall, mayAskShards: Bool, _ output: ReplyBuffer) throws(AttemptFailure) {
        let command = call.statement.command
        let own = command.routing.needsOwner || command.flags.contains(.write) ? nil : channel.topology.map.ownID
        var step = TentativeCall(call)
        if mayAskShards { step.options.insert(.mayAskShards) }
        let node = if let own { own } else { try anyShard() }
        try write(channel.ask(.run(step), of: node, as: .command), to: output)
    }

    private func lock(_ databases: DatabaseMask) throws(AttemptFailure) {
        guard !lockedDatabases.isSuperset(of: databases) else { return }
        lockedDatabases.formUnion(databases)
        plan.wholeDatabases.formUnion(databases)
        let calls = try channel.topology.shards(with: databases, plan.departures).map { shard throws(AttemptFailure) in
            var call = TentativeCall()
            call.lock(databases, of: shard, channel.topology)
            return (try channel.primary(of: shard), Int?.none, call)
        }
        _ = try channel.call(calls)
    }

    /// Goes on with the next shard until it has enough keys, so that a small database needs one call, as on one server.
    private func scan(_ call: ScriptCall, _ output: ReplyBuffer) throws(AttemptFailure) {
        let whole = call.statement
        try lock(DatabaseMask(whole.database))
        let databaseSlot = channel.topology.placement.slot(ofDatabase: whole.database)
        let wantedCount =
            if case .cursor(_, let count) = whole.command.scope { count(whole.words.arguments) } else { 0 }
        let (page, keys) = (ReplyBuffer(capacity: 256), ReplyBuffer(capacity: 256))
        var (step, words, keyCount) = (call, whole.words.arguments.arrays, 0)
        let position = whole.command.cursorPosition
        var cursor: PortableCursor { words[position].withBytes { PortableCursor($0, databaseSlot: databaseSlot) } }
        repeat {
            page.clear()
            step.statement = Statement(whole.command, OwnedArguments(words), in: whole.database)
            do throws(AttemptFailure) {
                try perform(TentativeCall(step), on: channel.owner(of: cursor.slot), slot: nil, page)
            } catch {
                guard case .answer(.departed(_, let target), _) = error else { throw error }
                try perform(TentativeCall(step), on: target, slot: nil, page)
            }
            guard !page.unsent.isError, case let pair = page.unsent.elements, pair.count == 2 else {
                return output.append(page.unsent)
            }
            words[position] = pair[0].string.array
            keys.append(pair[1].body)
            keyCount += Int(pair[1].headNumber)
        } while words[position].withBytes({ PortableCursor($0) }).isBetweenShards && keyCount < wantedCount
        output.array(2)
        words[position].withBytes(output.bulk)
        output.array(keyCount)
        output.append(keys.unsent)
    }
}
