// CLUSTER MIGRATION of Redis 8.4, and the two ways in which its target logs in to the source (`MigrationTask`).

internal import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusProtocol
internal import ApusServer
internal import Synchronization

enum MigrationTaskCommands {
    static let all = [migration]

    static let migration = Command(
        "cluster|migration",
        "Moves slots to this node atomically, or shows or cancels such moves.",
        arity: .atLeast(4),
        flags: [.admin, .stale, .noAsyncLoading],
        traits: .usesAllDatabases,
        group: .cluster,
        since: "8.4.0",
        complexity: "O(N) where N is the number of given slots",
        scope: .nothing,
        syntax: """
            subcommand(IMPORT import{<start-slot:integer> <end-slot:integer>}... | CANCEL cancel(ID <task-id> | ALL) |
            STATUS status(ID <task-id> | ALL))
            """
    ) { call throws(CommandError) in
        try call.requireCluster()
        let (migrations, action) = (call.node.slotMigrations, call.arguments[2])
        if action.isWord("IMPORT") { return try startImport(call) }
        guard action.isWord("STATUS") || action.isWord("CANCEL") else { throw unknownArgument }
        let isChosen = try choice(call)
        if action.isWord("CANCEL") {
            return try call.askCluster(isChange: true) { _, reply in
                guard let task = migrations.tasks.running, isChosen(task) else { return reply.integer(0) }
                reply.integer(migrations.cancel(task, because: "user request") ? 1 : 0)
            }
        }
        // The cluster's thread has published the new owners before it shows a task as completed.
        try call.askCluster { _, reply in
            let tasks = migrations.tasks.all.filter(isChosen)
            reply.array(tasks.count)
            for task in tasks { task.write(to: reply) }
        }
    }

    private static let unknownArgument = CommandError.text("ERR unknown argument")

    private static func startImport(_ call: Call) throws(CommandError) {
        guard call.arguments.count % 2 == 1 else { throw .wrongArity }
        let (migrations, words) = (call.node.slotMigrations, call.words(from: 3))
        try call.askCluster(isChange: true) { context, reply in
            do throws(ClusterError) {
                reply.bulk(try migrations.startImport(of: SlotRanges(pairs: words[...]), context.state).description)
            } catch {
                reply.error("ERR \(error.text)")
            }
        }
    }

    /// Parses `ID task-id` or `ALL`.
    private static func choice(_ call: Call) throws(CommandError) -> @Sendable (MigrationTask) -> Bool {
        let arguments = call.arguments
        guard arguments.count <= 5 else { throw .wrongArity }
        let namesTask = arguments[3].isWord("ID")
        guard namesTask || arguments[3].isWord("ALL") else { throw unknownArgument }
        guard arguments.count == (namesTask ? 5 : 4) else { throw .wrongArity }
        let id = namesTask ? NodeID(arguments[4].text) : nil
        return { !namesTask || $0.id == id }
    }

    // MARK: Connections of targets

    /// Runs AUTH for a member of Redis 8.
    ///
    /// Anyone who reaches the bus can announce a secret. So without `cluster-trust-internal-secret`, the secret gives no
    /// right that the connection does not have already.
    static func authenticateRedis(_ call: Call, secret: Bytes) throws(CommandError) {
        guard let cluster = call.node.cluster else {
            throw .text("ERR Cannot authenticate as an internal connection on non-cluster instances")
        }
        let session = call.session
        let known = cluster.redisMembers.withLock { $0.secrets }
        let isKnown = InternalSecret(secret.array).map(known.contains) ?? false
        let hasRight =
            !session.obstacles.contains(.unauthenticated)
            && call.executor.access.isAllowed(AtomicMigrationCommands.syncSlots, call.arguments, session)
        if isKnown, hasRight || call.configuration.migrationTasks.trustsInternalSecret { return try leaveWorker(call) }
        call.executor.access.logDenial("auth", of: call.arguments[0].array, userName: call.arguments[1].array, session)
        guard isKnown else { throw .text("WRONGPASS invalid internal password") }
        throw .text("NOPERM The internal secret replaces a password only with cluster-trust-internal-secret yes")
    }

    /// Replies with OK, and then passes the connection to `ExportRequests`.
    static func leaveWorker(_ call: Call) throws(CommandError) {
        guard let client = call.client, case .ordinary = client.role, !call.executor.isInTransaction else {
            throw .text("ERR This connection cannot be used for a slot migration")
        }
        client.role = .exportTarget
        client.obstacles.insert(.closing)
        call.reply.ok()
    }
}
