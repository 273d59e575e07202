// The commands of Valkey 9 that move slots atomically. `SlotMigration` lists the steps of a migration.

internal import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusProtocol
internal import ApusServer

enum AtomicMigrationCommands {
    static let all = [migrateSlots, cancelSlotMigrations, getSlotMigrations, syncSlots]

    private static let flags: CommandFlags = [.admin, .stale, .noAsyncLoading]

    static let migrateSlots = Command(
        "cluster|migrateslots",
        "Moves slots to another node atomically.",
        arity: .atLeast(4),
        flags: flags,
        traits: .usesAllDatabases,
        group: .cluster,
        since: "9.0.0",
        complexity: "O(N) where N is the number of given slots",
        scope: .nothing,
        syntax: """
            migration-group{slotsrange-token="SLOTSRANGE" range{<start-slot:integer> <end-slot:integer>}...
            node-token="NODE" <node-id>}...
            """
    ) { call throws(CommandError) in
        let (node, words) = (call.node, call.words(from: 2))
        let limit = call.configuration.slotMigrationLogLength
        try call.administer { (context) throws(ClusterError) in
            let migrations = node.slotMigrations
            let requests = try context.state.exportRequests(words, moving: migrations.slots(isExport: true))
            for request in requests { migrations.export(request, from: context.state.myself.id, limit: limit) }
        }
    }

    static let cancelSlotMigrations = Command(
        "cluster|cancelslotmigrations",
        "Cancels all atomic slot migrations from this node.",
        arity: .exactly(2),
        flags: flags,
        traits: .usesAllDatabases,
        group: .cluster,
        since: "9.0.0",
        complexity: "O(N) where N is the number of moves",
        scope: .nothing
    ) { call throws(CommandError) in
        let migrations = call.node.slotMigrations
        try call.administer { (_) throws(ClusterError) in
            guard migrations.cancelExports() > 0 else { throw .noMigrations }
        }
    }

    static let getSlotMigrations = Command(
        "cluster|getslotmigrations",
        "Shows the atomic slot migrations.",
        arity: .exactly(2),
        flags: flags,
        group: .cluster,
        since: "9.0.0",
        complexity: "O(N) where N is the number of moves",
        scope: .nothing
    ) { call throws(CommandError) in
        try call.requireCluster()
        let migrations = call.node.slotMigrations.all
        call.reply.array(migrations.count)
        for migration in migrations { migration.write(to: call.reply) }
    }

    static let syncSlots = Command(
        "cluster|syncslots",
        "Used by nodes during an atomic slot migration.",
        arity: .atLeast(3),
        flags: flags,
        group: .cluster,
        since: "9.0.0",
        status: .system,
        complexity: "Depends on subcommand.",
        scope: .nothing
    ) { call throws(CommandError) in
        try call.requireCluster()
        let word = call.arguments[2].text.uppercased()
        // There is no client while an append-only file is replayed. The file contains these commands only for replicas.
        guard let client = call.client else { return }
        if let current = client.slotImport, word == "CAPA" {
            if let note = SourceNote(call.arguments) { call.worker.receive(note, for: current) }
            return
        }
        if client.slotImport != nil { return call.worker.receive(word, call.words(from: 3), from: client) }
        if client.isPrimary { return track(call, word) }
        switch word {
        case "ESTABLISH": try establish(call)
        case "OPEN": try MigrationTaskCommands.leaveWorker(call)
        case "SYNC", "RDBCHANNEL", "CONF":
            throw .text("ERR CLUSTER SYNCSLOTS subcommands are only allowed for internal clients")
        case "FINISH" where SlotMigrationResult(call.words(from: 3)) != nil:
            call.reply.error("ERR \(ClusterError.unknownMigration.text)")
        case "CAPA": break  // The sender expects no reply.
        case _ where SlotMigrationMessage(word: word) != nil:
            call.reply.error("ERR CLUSTER SYNCSLOTS \(word) should only be used by slot migration clients")
        default: throw .syntax
        }
    }

    /// On a replica, records that the primary has begun or finished a migration.
    private static func track(_ call: Call, _ word: String) {
        let words = call.words(from: 3)
        if word == "ESTABLISH", let request = try? SlotImportRequest(words) {
            beginTracking(request.name, request.ranges, call)
        } else if word == "FINISH", let result = SlotMigrationResult(words) {
            endTracking(result, call)
        } else if word == "CONF", words.count == 2, words[0].uppercased() == "ASM-TASK",
            let notice = MigrationNotice(words[1])
        {
            if notice.isExport {
                call.node.slotMigrations.notePrimaryExport(notice)
            } else if let result = SlotMigrationResult(notice) {
                endTracking(result, call)
            } else if !call.worker.primaryFeed.hasRunningImport(notice.name) {
                beginTracking(notice.name, notice.ranges, call)
            }
        }
    }

    private static func beginTracking(_ name: NodeID, _ ranges: SlotRanges, _ call: Call) {
        let (node, migration) = (call.node, SlotMigration(tracking: name, ranges))
        call.worker.primaryFeed.addImport(migration)
        node.core.post(.perform { node.slotMigrations.track(migration, $0) }, to: call.worker.index)
    }

    private static func endTracking(_ result: SlotMigrationResult, _ call: Call) {
        let node = call.node
        // The stream waits until the keys of a failed import are deleted, because a new attempt may follow.
        let ticket = call.executor.mayWait ? call.leaveGap() : nil
        let resume: @Sendable () -> Void = {
            if let ticket { node.core.post(.answer(ticket, []), to: ticket.worker) }
        }
        node.core.post(.perform { node.slotMigrations.endTracking(result, $0, then: resume) }, to: call.worker.index)
    }

    /// Makes the client the source of a migration to this node.
    private static func establish(_ call: Call) throws(CommandError) {
        let (node, words, client, home) = (call.node, call.words(from: 3), call.session.id, call.worker.index)
        let limit = call.configuration.slotMigrationLogLength
        try call.administer { (context) throws(ClusterError) in
            let moving = node.slotMigrations.slots(isExport: false)
            let request = try context.state.importRequest(words, moving: moving)
            let migration = SlotMigration(
                name: request.name,
                isExport: false,
                request.ranges,
                from: request.source,
                to: context.state.myself.id,
                .waitsForSource
            )
            node.slotMigrations.add(migration, limit: limit)
            // The client's worker gets this message before the reply, so the import begins before the next command.
            node.core.post(.perform { $0.worker.beginImport(migration, on: client) }, to: home)
        }
    }
}

extension Call {
    func words(from index: Int) -> [String] { (index..<arguments.count).map { arguments[$0].text } }
}
