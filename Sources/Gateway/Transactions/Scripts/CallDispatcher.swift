// Takes each call of a script to the owners of its keys, under the locks of the script's attempt.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol

/// Thread: the worker's, on the attempt's fiber.
final class CallDispatcher {
    let channel: StepChannel
    let plan: LockPlan
    let databaseCount: Int
    /// Whether a call could not have run in a script on one shard, whatever its keys.
    var hasUsedKeyspace = false
    var lockedDatabases = DatabaseMask()
    private(set) var publishingNode: NodeID?
    private let copyByteLimit: Int

    init(_ channel: StepChannel, _ plan: LockPlan, databaseCount: Int, copyByteLimit: Int) {
        self.channel = channel
        self.plan = plan
        self.databaseCount = databaseCount
        self.copyByteLimit = copyByteLimit
    }

    /// Runs a call, and writes its reply.
    func perform(_ call: ScriptCall, _ output: ReplyBuffer) throws(AttemptFailure) {
        let (command, arguments) = (call.statement.command, call.statement.words.arguments)
        guard !channel.topology.map.lacks(command, arguments) else {
            throw .answer(.refused("ERR " + command.upgradeAdvice), from: try anyShard())
        }
        if command.usesWholeKeyspace(arguments),
            channel.topology.placement.slot(ofDatabase: call.statement.database) == nil
        {
            hasUsedKeyspace = true
        }
        if command.keys.isEmpty {
            try performWithoutKeys(call, output)
        } else if command.reachesOtherSlots(arguments) || command.reachesBeyondKeys(arguments) {
            try sort(call, output)
        } else {
            _ = try performOnKeys(call, TentativeCall(call), output)
        }
    }

    /// Returns the keys of a call, and remembers them for the next attempt.
    func learnKeys(of statement: Statement) -> [KeyName] {
        let keys = statement.keys(of: databaseCount)
        keys.forEach(plan.learn)
        return keys
    }

    /// Returns the node that publishes all messages, so that they keep their order.
    func publisher(preferring node: NodeID? = nil) throws(AttemptFailure) -> NodeID {
        let chosen = if let known = publishingNode ?? node { known } else { try anyShard() }
        publishingNode = chosen
        return chosen
    }

    /// Returns the result of the shard that has run the command.
    ///
    /// - Parameter template: has the options for all shards.
    private func performOnKeys(_ call: ScriptCall, _ template: TentativeCall, _ output: ReplyBuffer)
        throws(AttemptFailure)
        -> CallResult?
    {
        let (command, arguments) = (call.statement.command, call.statement.words.arguments)
        let keys = learnKeys(of: call.statement)
        var areLocated = false
        while true {
            var (whole, node, spans) = (template, NodeID?.none, false)
            for key in keys {
                let place = try plan.place(of: key, channel)
                spans = spans || node ?? place.node != place.node
                node = place.node
                plan.note(call.statement, in: channel.slot(of: key), on: place.node)
                if place.isImport { whole.subtransaction.imports.append(key) }
            }
            if spans, command.routing == .firstReady, let layout = KeyLayout(command, arguments) {
                try performOnFirstReady(call, layout, output)
                return nil
            }
            if spans, try !findsAllGroups(of: call, output) { return nil }
            if spans, try readsWithinLimits(call, keys, output) { return nil }
            // A part of a split call cannot be repeated alone, so during a move, the keys are found first.
            if spans, !plan.departures.isEmpty, !exchange(&areLocated, with: true) {
                _ = try callOwners(of: keys) { $1.keys.append(keys[$0]) }
                continue
            }
            if spans { return try performAcrossShards(call, template, output) }
            do throws(AttemptFailure) {
                let node = if let node { node } else { try anyShard() }
                return try perform(whole, on: node, slot: keys.first.map(channel.slot), output)
            } catch {
                try follow(error)
            }
        }
    }

    /// Runs a call with one command, and writes its reply.
    @discardableResult
    func perform(_ call: TentativeCall, on node: NodeID, slot: Int?, _ output: ReplyBuffer) throws(AttemptFailure)
        -> CallResult
    {
        let (result, replies) = try channel.call([(node, slot, call)])[0]
        try write(replies, to: output)
        return result
    }

    /// - Parameter replies: an array with one reply.
    func write(_ replies: [UInt8], to output: ReplyBuffer) throws(AttemptFailure) {
        guard !replies.isEmpty else { throw .unexpectedAnswer }
        replies.withBytes { output.append($0.body) }
    }

    /// Prefers a shard that takes part already.
    func anyShard() throws(AttemptFailure) -> NodeID {
        if let shard = channel.shards.first(where: \.hasChanges) ?? channel.shards.first { return shard.node }
        return try channel.owner(of: channel.topology.homeSlot)
    }

    /// Rethrows a failure, unless it only names the node to which keys have moved.
    private func follow(_ failure: AttemptFailure) throws(AttemptFailure) {
        guard case .answer(.departed(let keys, let target), _) = failure,
            keys.contains(where: { plan.departures[$0] == nil })
        else { throw failure }
        plan.noteDeparture(of: keys, to: target, channel.topology.placement)
    }

    // MARK: Keys of several shards

    /// Sends each owner of some keys a call that can be repeated, and follows the keys that have moved.
    ///
    /// - Parameter add: puts the key with this index into a call.
    private func callOwners(of keys: [KeyName], _ add: (Int, inout TentativeCall) -> Void) throws(AttemptFailure)
        -> [CallResult]
    {
        while true {
            var calls: [NodeID: (slot: Int, call: TentativeCall)] = [:]
            for (index, key) in keys.enumerated() {
                let (node, isImport) = try plan.place(of: key, channel)
                add(index, &calls[node, default: (channel.slot(of: key), TentativeCall())].call)
                if isImport { calls[node]?.call.subtransaction.imports.append(key) }
            }
            do throws(AttemptFailure) {
                return try channel.call(calls.sorted { $0.key < $1.key }.map { ($0.key, $0.value.slot, $0.value.call) })
                    .map(\.result)
            } catch {
                try follow(error)
            }
        }
    }

    /// Tries the keys of LMPOP or its kin one by one, so that none is copied.
    private func performOnFirstReady(_ call: ScriptCall, _ layout: KeyLayout, _ output: ReplyBuffer)
        throws(AttemptFailure)
    {
        let (whole, mark) = (call.statement, output.mark)
        var single = call
        for number in 0..<layout.count {
            output.rewind(to: mark)
            single.statement = Statement(whole.command, layout.words(whole.words, keys: [number]), in: whole.database)
            try perform(single, output)
            guard output.bytes(since: mark).isNull else { return }
        }
    }

    /// Returns false after it has written the error of an XREADGROUP that one of its shards would refuse.
    private func findsAllGroups(of call: ScriptCall, _ output: ReplyBuffer) throws(AttemptFailure) -> Bool {
        let (whole, mark) = (call.statement, output.mark)
        guard let words = whole.command.groupProbe(for: whole.words.arguments).map({ OwnedArguments($0) }),
            let layout = KeyLayout(whole.command, words.arguments)
        else { return true }
        func finds(_ words: OwnedArguments, streamCount: Int) throws(AttemptFailure) -> Bool {
            var probe = call
            probe.statement = Statement(whole.command, words, in: whole.database)
            output.rewind(to: mark)
            try perform(probe, output)
            return output.bytes(since: mark).headNumber == streamCount
        }
        if try !finds(words, streamCount: layout.count) {
            // The error is that of the first stream that has one.
            for key in 0..<layout.count where try !finds(layout.words(words, keys: [key]), streamCount: 1) {
                return false
            }
        }
        output.rewind(to: mark)
        return true
    }

    /// Reads the streams of a call with MAXCOUNT or MAXSIZE in their order, and neighbours on one shard together.
    /// Returns false if all shards can read at once, because the call has no limit, or cannot deliver any entry.
    private func readsWithinLimits(_ call: ScriptCall, _ keys: [KeyName], _ output: ReplyBuffer) throws(AttemptFailure)
        -> Bool
    {
        let (command, words, mark) = (call.statement.command, call.statement.words, output.mark)
        guard var budget = StreamBudget(command, words.arguments), budget.hasRoom(),
            !command.mayChangeAnything || command.groupProbe(for: words.arguments) != nil,
            let layout = KeyLayout(command, words.arguments)
        else { return false }
        var (part, start, streamCount) = (call, 0, 0)
        // The rest of an XREAD may still have an error. For XREADGROUP, the probe has looked.
        while start < keys.count, budget.hasRoom() || !command.mayChangeAnything {
            let (node, partMark) = (try plan.place(of: keys[start], channel).node, output.mark)
            var end = budget.hasRoom() ? start + 1 : keys.count
            while end < keys.count, try plan.place(of: keys[end], channel).node == node { end += 1 }
            part.statement = Statement(
                command,
                budget.part(of: words, layout, keys: start..<end),
                in: call.statement.database
            )
            start = end
            try perform(part, output)
            let reply = output.bytes(since: partMark)
            guard !reply.isEmpty else { return true }  // The output has overflowed.
            let (isError, kept) = (reply.isError, reply.isError ? reply.array : reply.isNull ? [] : reply.body.array)
            if !isError, !reply.isNull {
                budget.note(reply)
                streamCount += Int(reply.headNumber)
            }
            output.rewind(to: isError ? mark : partMark)
            kept.withBytes { output.append($0) }
            if isError { return true }
        }
        if streamCount == 0 { output.nullArray() } else { output.closeStreams(mark, count: streamCount) }
        return true
    }

    /// Splits the command, or runs it with copies or a stand-in, as a transaction of its own would.
    func performAcrossShards(_ call: ScriptCall, _ template: TentativeCall, _ output: ReplyBuffer)
        throws(AttemptFailure)
        -> CallResult?
    {
        var homes: [NodeID] = []
        while true {
            let layout = try layout(of: call.statement, homes: homes)

            var calls = layout.parts.map { part in
                var own = TentativeCall(subtransaction: part.subtransaction, copyByteLimit: copyByteLimit)
                (own.options, own.readers) = (template.options.subtracting(.sorts), template.readers)
                return (node: part.node, slot: layout.keySlot(of: part.node, channel.topology.map), call: own)
            }
            // A move has brought the keys together.
            if calls.count == 1, template.options.contains(.sorts) { return try performOnKeys(call, template, output) }
            guard calls.contains(where: { !$0.call.subtransaction.transfers.isEmpty }) else {
                guard layout.writeReplies(try channel.call(calls).map(\.replies), to: output) else {
                    throw .unexpectedAnswer
                }
                return nil
            }
            let copies: [StepAnswer.Vote]
            do throws(AttemptFailure) {
                copies = try channel.call(Array(calls.dropFirst())).map(\.result.copies)
            } catch {
                try follow(error)
                continue
            }
            let byteCount = copies.reduce(0) { $0 + $1.byteCount }
            guard byteCount <= copyByteLimit else {
                let largest =
                    zip(calls.dropFirst(), copies).max { $0.1.byteCount < $1.1.byteCount }?.0.node ?? calls[0].node
                guard !homes.contains(largest) else { throw .answer(.tooLarge, from: largest) }
                homes.append(largest)
                continue
            }
            calls[0].call.subtransaction.transfers = copies.flatMap(\.transfers)
            calls[0].call.options = template.options.union(.hasCopies)
            calls[0].call.lookups = template.lookups
            calls[0].call.copyByteLimit -= byteCount
            let result = try perform(calls[0].call, on: calls[0].node, slot: calls[0].slot, output)
            try returnChanges(result.writeSets, to: layout, readers: template.readers)
            return result
        }
    }

    private func layout(of statement: Statement, homes: [NodeID]) throws(AttemptFailure) -> TransactionLayout {
        let request = TransactionRequest(
            [(statement.command, statement.words)],
            in: statement.database,
            of: databaseCount
        )
        do throws(LayoutError) {
            let hints = RetryHints(departures: plan.departures, homes: homes)
            return try TransactionLayout(request, hints, watches: [:], channel.topology)
        } catch {
            throw AttemptFailure(error)
        }
    }

    private func returnChanges(
        _ writeSets: [CommitDecision.WriteSet],
        to layout: TransactionLayout,
        readers: Effects.Readers
    )
        throws(AttemptFailure)
    {
        let changed = writeSets.filter { !$0.changes.isEmpty && layout.parts.indices.contains($0.participant.part) }
        _ = try channel.call(
            changed.map { writeSet in
                let part = layout.parts[writeSet.participant.part]
                var call = TentativeCall(
                    keys: part.subtransaction.transfers.map(\.key),
                    changes: writeSet.changes,
                    readers: readers
                )
                call.subtransaction.imports = part.subtransaction.imports
                return (part.node, part.slot, call)
            }
        )
    }

    // MARK: SORT

    /// Runs SORT again with the values that it has lacked (`PatternValues`).
    private func sort(_ call: ScriptCall, _ output: ReplyBuffer) throws(AttemptFailure) {
        var (template, mark) = (TentativeCall(call), output.mark)
        template.options.insert(.sorts)
        while let missing = try performOnKeys(call, template, output)?.lookups, !missing.isEmpty {
            output.rewind(to: mark)
            for lookup in missing { plan.learn(lookup.key) }
            template.lookups += try callOwners(of: missing.map(\.key)) { $1.lookups.append(missing[$0]) }.flatMap(
                \.lookups
            )
        }
    }

}

extension ShardCommand {
    init(_ statement: Statement) { self.init(index: 0, database: statement.database, words: statement.words) }
}

extension TentativeCall {
    init(_ call: ScriptCall) {
        self.init(readers: call.readers)
        subtransaction.commands = [ShardCommand(call.statement)]
        if call.isInScript { options.insert(.isInScript) }
        if call.version == 3 { options.insert(.usesRESP3) }
        if call.needsMemory { options.insert(.needsMemory) }
    }
}
