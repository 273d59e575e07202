// FAILOVER, which exchanges the roles of this primary and a replica.

internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusServer
internal import ApusSystem

extension ReplicationCommands {
    static let failover = Command(
        "failover",
        "Exchanges the roles of this primary and one of its replicas.",
        arity: .atLeast(1),
        flags: [.admin, .noscript, .stale],
        group: .server,
        since: "6.2.0",
        scope: .everything,
        syntax: "[TO target{<host> <port:integer> [FORCE]}] [ABORT] [TIMEOUT <milliseconds:integer>]"
    ) { call throws(CommandError) in
        guard !call.isClusterEnabled else {
            throw .text("ERR FAILOVER not allowed in cluster mode. Use CLUSTER FAILOVER command instead.")
        }
        let (node, replication) = (call.node, call.node.replication)
        if call.arguments.count == 2, call.arguments[1].isWord("ABORT") {
            guard replication.failover != nil else { throw .text("ERR No failover in progress.") }
            replication.endFailover(returnsToPrimary: true)
            return call.reply.ok()
        }
        let failover = try PlannedFailover(call)
        guard replication.failover == nil else { throw .text("ERR FAILOVER already in progress.") }
        guard replication.primary == nil else { throw .text("ERR FAILOVER is not valid when server is a replica.") }
        let replicas = replication.replicas
        guard !replicas.isEmpty else { throw .text("ERR FAILOVER requires connected replicas.") }
        if let target = failover.target {
            guard let replica = replicas.first(where: { $0.address == target }) else {
                throw .text("ERR FAILOVER target HOST and PORT is not a replica.")
            }
            guard replica.phase == .online else { throw .text("ERR FAILOVER target replica is not online.") }
        }
        node.log.notice("FAILOVER requested.")
        call.executor.pause(.write, until: .max, for: .failover)
        call.executor.learnConditions()
        replication.begin(failover)
        node.replication.askForOffsets()
        call.reply.ok()
    }
}

extension PlannedFailover {
    /// Reads the options of FAILOVER.
    init(_ call: Call) throws(CommandError) {
        let arguments = call.arguments
        var (index, force, timeout): (Int, Bool, Int64?) = (1, false, nil)
        var target: SocketAddress?
        while index < arguments.count {
            let rest = arguments.count - index - 1
            if arguments[index].isWord("TIMEOUT"), rest >= 1, timeout == nil {
                timeout = try call.integer(index + 1)
                guard timeout ?? 0 > 0 else { throw .text("ERR FAILOVER timeout must be greater than 0") }
                index += 2
            } else if arguments[index].isWord("TO"), rest >= 2, target == nil {
                let port = try call.integer(index + 2, in: 0...65535, orThrow: .notAnInteger)
                target = SocketAddress(host: arguments[index + 1].text, port: port)
                index += 3
            } else if arguments[index].isWord("FORCE"), target != nil, !force {
                force = true
                index += 1
            } else {
                throw .syntax
            }
        }
        guard !force || timeout != nil else {
            throw .text("ERR FAILOVER with force option requires both a timeout and target HOST and IP.")
        }
        let deadline = timeout.map { call.executor.now.addingReportingOverflow($0) }.map {
            $0.overflow ? .max : $0.partialValue
        }
        self.init(to: target, deadline: deadline, isForced: force)
    }
}
