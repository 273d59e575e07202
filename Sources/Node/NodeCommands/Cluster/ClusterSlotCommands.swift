// The subcommands of CLUSTER that compute, assign and move slots, and that show or delete the keys of a slot.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusServer

enum ClusterSlotCommands {
    static let all = [
        keySlot, addSlots, addSlotsRange, delSlots, delSlotsRange, flushSlots, setSlot, flushSlot, countKeys,
        getKeys,
    ]

    private static let flags: CommandFlags = [.admin, .stale, .noAsyncLoading]

    static let keySlot = Command(
        "cluster|keyslot",
        "Returns the hash slot of a key.",
        arity: .exactly(3),
        flags: .stale,
        group: .cluster,
        since: "3.0.0",
        complexity: "O(N) where N is the number of bytes in the key",
        scope: .nothing,
        syntax: "<key>"
    ) { call throws(CommandError) in
        try call.requireCluster()
        let placement = call.executor.slotMap?.placement ?? call.executor.placement
        call.reply.integer(placement.slot(of: call.arguments[2], in: call.database))
    }

    private static func listed(_ call: Call) throws(ClusterError) -> [Int] {
        var slots: [Int] = []
        for index in 2..<call.arguments.count { slots.append(try call.slot(index)) }
        return slots
    }

    private static func ranged(_ call: Call) throws(ClusterError) -> [Int] {
        var slots: [Int] = []
        for index in stride(from: 2, to: call.arguments.count, by: 2) {
            let (start, end) = (try call.slot(index), try call.slot(index + 1))
            guard start <= end else { throw .reversedRange(start: start, end: end) }
            // A longer list contains a slot twice, which is an error anyway.
            if slots.count <= slotCount { slots += start...end }
        }
        return slots
    }

    /// Reads slots from the arguments with `read`, and passes them to `change` on the cluster thread.
    private static func change(
        _ call: Call,
        _ read: (Call) throws(ClusterError) -> [Int],
        _ change: @escaping @Sendable (any ClusterContext, [Int]) throws(ClusterError) -> Void
    ) throws(CommandError) {
        try call.requireCluster()
        let slots: [Int]
        do throws(ClusterError) { slots = try read(call) } catch { return call.reply.error("ERR \(error.text)") }
        try call.administer { (context) throws(ClusterError) in try change(context, slots) }
    }

    static let addSlots = slotCommand(
        "cluster|addslots",
        "Assigns unassigned slots to this node."
    ) { call throws(CommandError) in
        try change(call, listed) { (context, slots) throws(ClusterError) in
            try context.state.addSlots(slots, at: context.now)
        }
    }

    static let delSlots = slotCommand(
        "cluster|delslots",
        "Removes the assignment of slots."
    ) { call throws(CommandError) in
        try change(call, listed) { (context, slots) throws(ClusterError) in
            try context.state.deleteSlots(slots, at: context.now)
        }
    }

    /// Declares a subcommand whose arguments are slots.
    private static func slotCommand(_ name: String, _ summary: String, _ body: @escaping Command.Body) -> Command {
        Command(
            name,
            summary,
            arity: .atLeast(3),
            flags: flags,
            group: .cluster,
            since: "3.0.0",
            complexity: "O(N) where N is the total number of hash slot arguments",
            scope: .nothing,
            syntax: "<slot:integer>...",
            body
        )
    }

    static let addSlotsRange = slotRangeCommand(
        "cluster|addslotsrange",
        "Assigns ranges of unassigned slots to this node."
    ) { call throws(CommandError) in
        guard call.arguments.count % 2 == 0 else { throw .wrongArity }
        try change(call, ranged) { (context, slots) throws(ClusterError) in
            try context.state.addSlots(slots, at: context.now)
        }
    }

    static let delSlotsRange = slotRangeCommand(
        "cluster|delslotsrange",
        "Removes the assignment of ranges of slots."
    ) { call throws(CommandError) in
        guard call.arguments.count % 2 == 0 else { throw .wrongArity }
        try change(call, ranged) { (context, slots) throws(ClusterError) in
            try context.state.deleteSlots(slots, at: context.now)
        }
    }

    /// Declares a subcommand whose arguments are ranges of slots.
    private static func slotRangeCommand(_ name: String, _ summary: String, _ body: @escaping Command.Body) -> Command {
        Command(
            name,
            summary,
            arity: .atLeast(4),
            flags: flags,
            group: .cluster,
            since: "7.0.0",
            complexity: "O(N) where N is the total number of the slots between the start slot and end slot arguments.",
            scope: .nothing,
            syntax: "range{<start-slot:integer> <end-slot:integer>}...",
            body
        )
    }

    static let flushSlots = Command(
        "cluster|flushslots",
        "Removes the assignment of all slots of this node.",
        arity: .exactly(2),
        flags: flags,
        group: .cluster,
        since: "3.0.0",
        scope: .everything
    ) { call throws(CommandError) in
        let isEmpty = !call.keyspaces.contains { $0.totalCount > 0 }
        try call.administer(holdsWrites: true) { (context) throws(ClusterError) in
            try context.state.flushSlots(databaseIsEmpty: isEmpty, at: context.now)
        }
    }

    static let setSlot = Command(
        "cluster|setslot",
        "Begins or ends the migration of a slot, or assigns it to a node.",
        arity: .atLeast(4),
        flags: flags,
        group: .cluster,
        since: "3.0.0",
        history: ["8.0.0": "Takes `TIMEOUT`."],
        scope: .slot(at: 2),
        syntax: """
            <slot:integer> subcommand(IMPORTING <importing=node-id> | MIGRATING <migrating=node-id> | NODE
            <node=node-id> | STABLE) [TIMEOUT <timeout:integer@8.0.0>]
            """
    ) { call throws(CommandError) in
        // A stand-alone replica of a cluster node has no use for the open slots of its primary.
        if call.executor.isReplaying, !call.node.core.isClusterEnabled { return call.reply.ok() }
        try call.requireCluster()
        let slot: Int
        let migrations = call.node.slotMigrations
        do throws(ClusterError) {
            guard call.executor.slotMap?.isPrimary ?? true else { throw .setSlotOnReplica }
            if !call.executor.isReplaying { try migrations.requireNone() }
            slot = try call.slot(2)
        } catch {
            return call.reply.error("ERR \(error.text)")
        }
        // The cluster thread must know whether the slot has keys, but cannot access keys. So the worker counts them.
        let holdsKeys = call.keyspace(ofSlot: slot).count(inSlot: slot) > 0
        let action = try slotAction(call, holdsKeys: holdsKeys)
        let wordCount = action == .stable ? 4 : 5
        let timeout = try timeout(call, from: wordCount)
        guard !call.executor.isReplaying else {
            guard call.executor.isFollowing else { return call.reply.ok() }  // nodes.conf is newer than a file.
            return try call.administer { $0.state.followSetSlot(slot, action, at: $0.now) }
        }
        if case .migrating = action { try requireReachableKeys(in: slot, call) }
        if action != .stable { call.executor.standby.join() }
        // NODE depends on the number of keys, and MIGRATING on the absence of reserved ones.
        let holdsWrites =
            switch action {
            case .node, .migrating: true
            default: false
            }
        let followUp = tellReplicas(call, (2..<wordCount).map { call.arguments[$0].text }, timeout: timeout)
        try call.administer(holdsWrites: holdsWrites, followUp: followUp) { (context) throws(ClusterError) in
            // A migration may have begun since the first check.
            try migrations.requireNone()
            try context.state.setSlot(slot, action, at: context.now)
        }
    }

    /// A tool that knows only database 0 would leave the other keys behind, and they would be dropped with the slot.
    private static func requireReachableKeys(in slot: Int, _ call: Call) throws(CommandError) {
        let keyspace = call.keyspace(ofSlot: slot)
        guard
            (call.selectableDatabaseCount..<call.databaseCount).contains(where: {
                keyspace.count(inSlot: slot, of: $0) > 0
            })
        else { return }
        throw .text(
            "ERR The slot has keys in other databases of the gateway. Move it with apus cluster or CLUSTER MIGRATESLOTS"
        )
    }

    /// Sends CLUSTER SETSLOT to the replicas, and delays the reply until they have it, for at most `timeout`
    /// milliseconds.
    private static func tellReplicas(_ call: Call, _ arguments: [String], timeout: Int64) -> ClusterRequest.FollowUp {
        let replication = call.node.replication
        return { executor, answer in
            executor.withPartitions(.only(0)) { replication.announceSetSlot(arguments) }
            executor.wakeReaders()
            replication.afterOpenSlotsArrive(until: executor.now + timeout, now: executor.now, then: answer)
        }
    }

    private static func slotAction(_ call: Call, holdsKeys: Bool) throws(CommandError) -> SlotAction {
        let arguments = call.arguments
        let word = arguments[3]
        let action: SlotAction
        if word.isWord("STABLE") {
            action = .stable
        } else {
            guard arguments.count > 4 else { throw invalidSetSlot }
            let name = arguments[4].text
            if word.isWord("MIGRATING") {
                action = .migrating(to: name)
            } else if word.isWord("IMPORTING") {
                action = .importing(from: name)
            } else if word.isWord("NODE") {
                action = .node(name, holdsKeys: holdsKeys)
            } else {
                throw invalidSetSlot
            }
        }
        return action
    }

    /// Returns the milliseconds of the TIMEOUT option, which limit the wait for replicas. 0 means no limit.
    private static func timeout(_ call: Call, from index: Int) throws(CommandError) -> Int64 {
        let arguments = call.arguments
        guard index < arguments.count else { return 2000 }
        guard arguments[index].isWord("TIMEOUT"), arguments.count <= index + 2 else { throw invalidSetSlot }
        guard index + 1 < arguments.count else { throw .text("ERR Missing timeout value") }
        let timeout = try call.integer(index + 1, orThrow: .text("ERR timeout is not an integer or out of range"))
        guard timeout >= 0 else { throw .text("ERR timeout is negative") }
        return timeout == 0 ? 1 << 40 : min(timeout, 1 << 40)
    }

    private static let invalidSetSlot = CommandError.text(
        "ERR Invalid CLUSTER SETSLOT action or number of arguments. Try CLUSTER HELP"
    )

    static let flushSlot = Command(
        "cluster|flushslot",
        "Deletes all keys of a slot.",
        arity: .atLeast(3),
        flags: [.write, .admin, .noAsyncLoading],
        traits: .usesAllDatabases,
        group: .cluster,
        since: "9.0.0",
        complexity: "O(N) where N is the number of keys in the slot",
        categories: ["keyspace"],
        scope: .slot(at: 2),
        syntax: "<slot:integer> [flush-type(ASYNC | SYNC)]"
    ) { call throws(CommandError) in
        try call.requireCluster()
        let slot: Int
        do throws(ClusterError) { slot = try call.slot(2) } catch { return call.reply.error("ERR \(error.text)") }
        var isLazy = call.keyspace.lazyFreeing.contains(.flush)
        switch call.arguments.count {
        case 3: break
        case 4 where call.arguments[3].isWord("ASYNC"): isLazy = true
        case 4 where call.arguments[3].isWord("SYNC"): isLazy = false
        case 4: throw .syntax
        default:
            return call.reply.error(
                "ERR unknown subcommand or wrong number of arguments for 'FLUSHSLOT'. Try CLUSTER HELP."
            )
        }
        // During an atomic import, the keys of the slot are hidden from clients, so this command does not delete them.
        let isHidden = call.keyspace(ofSlot: slot).isHidden(slot)
        if !isHidden, call.executor.flush(slot: slot, lazily: isLazy) > 0 { call.noteChange() }
        call.reply.ok()
    }

    static let countKeys = Command(
        "cluster|countkeysinslot",
        "Returns how many keys of a slot this node has.",
        arity: .exactly(3),
        flags: .stale,
        group: .cluster,
        since: "3.0.0",
        scope: .slot(at: 2),
        syntax: "<slot:integer>"
    ) { call throws(CommandError) in
        try call.requireCluster()
        let slot = try call.integer(2, orThrow: .notAnInteger)
        guard slot >= 0, slot < Int64(slotCount) else { throw .text("ERR Invalid slot") }
        let keyspace = call.keyspace(ofSlot: Int(slot))
        call.reply.integer(keyspace.isHidden(Int(slot)) ? 0 : keyspace.count(inSlot: Int(slot), of: call.database))
    }

    static let getKeys = Command(
        "cluster|getkeysinslot",
        "Returns keys of a slot.",
        arity: .exactly(4),
        flags: .stale,
        group: .cluster,
        since: "3.0.0",
        complexity: "O(log(N)) where N is the number of requested keys",
        tips: ["nondeterministic_output"],
        scope: .slot(at: 2),
        syntax: "<slot:integer> <count:integer>"
    ) { call throws(CommandError) in
        try call.requireCluster()
        let (slot, limit) = (try call.integer(2), try call.integer(3))
        guard slot >= 0, slot < Int64(slotCount), limit >= 0 else {
            throw .text("ERR Invalid slot or number of keys")
        }
        let opening = call.reply.openArray()
        var count = 0
        let keyspace = call.keyspace(ofSlot: Int(slot))
        if limit > 0, !keyspace.isHidden(Int(slot)) {
            keyspace.forEachKey(inSlot: Int(slot), of: call.database) { entry in
                call.reply.bulk(entry.key)
                count += 1
                return count < limit
            }
        }
        call.reply.closeArray(opening, count: count)
    }
}
