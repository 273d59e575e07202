// The subcommands of CLUSTER that change members, roles and epochs, show replicas and failure reports, and save
// nodes.conf.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusServer

enum ClusterAdministrationCommands {
    static let all = [
        meet, forget, reset, replicate, failover, replicas, slaves, failureReports, saveConfig, setConfigEpoch,
        bumpEpoch,
    ]

    private static let flags: CommandFlags = [.admin, .stale, .noAsyncLoading]

    static let meet = Command(
        "cluster|meet",
        "Introduces this node to another node, which joins their clusters. With FORCE, even if that deletes keys.",
        arity: .atLeast(4),
        flags: flags,
        traits: .endsLoading,
        group: .cluster,
        since: "3.0.0",
        history: ["4.0.0": "Takes `cluster-bus-port`."],
        scope: .everything,
        syntax: "<ip> <port:integer> [<cluster-bus-port:integer@4.0.0>] [FORCE]"
    ) { call throws(CommandError) in
        let arguments = call.arguments
        let isForced = arguments.count > 4 && arguments[arguments.count - 1].isWord("FORCE")
        let count = arguments.count - (isForced ? 1 : 0)
        guard count <= 5 else { return call.replySubcommandSyntax() }
        let (ip, port) = (arguments[2].text, arguments[3].text)
        let busPort = count == 5 ? arguments[4].text : nil
        call.executor.maintainer.updateOccupancy()  // A key that was just written counts, too.
        let occupancy = call.node.core.occupancy
        try call.administer { (context) throws(ClusterError) in
            context.state.handle(.holdsKeys(occupancy.hasKeys), at: context.now)
            try context.state.meet(ip: ip, port: port, busPort: busPort, isForced: isForced, at: context.now)
        }
    }

    static let forget = Command(
        "cluster|forget",
        "Removes a node from this node's view of the cluster. With EVERYWHERE, all nodes forget it.",
        arity: .atLeast(3),
        flags: flags,
        traits: .endsLoading,
        group: .cluster,
        since: "3.0.0",
        scope: .nothing,
        syntax: "<node-id> [EVERYWHERE]"
    ) { call throws(CommandError) in
        let everywhere = call.arguments.count == 4
        guard call.arguments.count <= 4 else { throw .wrongArity }
        guard !everywhere || call.arguments[3].isWord("EVERYWHERE") else { throw .syntax }
        let name = call.arguments[2].text
        try call.administer { (context) throws(ClusterError) in
            try context.state.forget(name, everywhere: everywhere, at: context.now)
        }
    }

    static let reset = Command(
        "cluster|reset",
        "Makes this node leave the cluster.",
        arity: .atLeast(2),
        flags: [.admin, .noscript, .stale],
        traits: .endsLoading,
        group: .cluster,
        since: "3.0.0",
        complexity: "O(N) where N is the number of known nodes. The command may execute a FLUSHALL as a side effect.",
        scope: .everything,
        syntax: "[reset-type(HARD | SOFT)]"
    ) { call throws(CommandError) in
        guard call.arguments.count <= 3 else { return call.replySubcommandSyntax() }
        let isHard = call.arguments.count == 3 && call.arguments[2].isWord("HARD")
        guard isHard || call.arguments.count == 2 || call.arguments[2].isWord("SOFT") else { throw .syntax }
        let hasKeys = call.keyspaces.contains { $0.totalCount > 0 }
        try call.administer(holdsWrites: true) { (context) throws(ClusterError) in
            try context.state.reset(hard: isHard, hasKeys: hasKeys, at: context.now)
        }
    }

    static let replicate = Command(
        "cluster|replicate",
        "Makes this node a replica of a primary, or an empty primary.",
        arity: .atLeast(3),
        flags: flags,
        traits: .endsLoading,
        group: .cluster,
        since: "3.0.0",
        history: ["9.0.0": "Takes `NO ONE`: the replica becomes a primary without slots."],
        scope: .everything,
        syntax: "args(<node-id> | no-one@9.0.0{NO ONE})"
    ) { call throws(CommandError) in
        let arguments = call.arguments
        let isNoOne = arguments.count == 4 && arguments[2].isWord("NO") && arguments[3].isWord("ONE")
        guard arguments.count == 3 || isNoOne else { return call.replySubcommandSyntax() }
        let hasKeys = call.keyspaces.contains { $0.totalCount > 0 }
        let primary = arguments[2].text
        try call.administer(holdsWrites: true) { (context) throws(ClusterError) in
            guard !isNoOne else { return context.state.replicateNoOne(at: context.now) }
            try context.state.replicate(primary, hasKeys: hasKeys, at: context.now)
        }
    }

    static let failover = Command(
        "cluster|failover",
        "Promotes this replica to replace its primary.",
        arity: .atLeast(2),
        flags: flags,
        traits: .endsLoading,
        group: .cluster,
        since: "3.0.0",
        scope: .nothing,
        syntax: "[options(FORCE | TAKEOVER)]"
    ) { call throws(CommandError) in
        var mode = FailoverMode.agreed
        switch call.arguments.count {
        case 2: break
        case 3 where call.arguments[2].isWord("FORCE"): mode = .force
        case 3 where call.arguments[2].isWord("TAKEOVER"): mode = .takeOver
        case 3: throw .syntax
        // A primary that shuts down names the replica that takes over.
        case 5
        where call.executor.isFollowing && call.arguments[2].isWord("FORCE") && call.arguments[3].isWord("REPLICAID"):
            // The command stays in the backlog, and may arrive late. It must not depose a later primary.
            let id = call.node.core.conditions.current.slotMap?.ownID
            guard id?.description == call.arguments[4].text, let sender = call.node.replication.presentSender else {
                return call.reply.ok()
            }
            return try call.administer { (context) throws(ClusterError) in
                guard context.state.myself.replicaOf.map({ context.state.nodes[$0].id }) == sender else { return }
                try context.state.failover(.force, at: context.now)
            }
        default: return call.replySubcommandSyntax()
        }
        let chosen = mode
        try call.administer { (context) throws(ClusterError) in try context.state.failover(chosen, at: context.now) }
    }

    private static func replyReplicas(_ call: Call) throws(CommandError) {
        let (name, view) = (call.arguments[2].text, call.session.view)
        try call.askCluster { context, reply in
            do throws(ClusterError) {
                let replicas = try context.state.replicas(of: name)
                reply.array(replicas.count)
                for replica in replicas { reply.bulk(context.state.nodeText(replica, for: view)) }
            } catch {
                reply.error("ERR \(error.text)")
            }
        }
    }

    static let replicas = Command(
        "cluster|replicas",
        "Shows the replicas of a primary.",
        arity: .exactly(3),
        flags: [.admin, .stale],
        group: .cluster,
        since: "5.0.0",
        tips: ["nondeterministic_output"],
        scope: .nothing,
        syntax: "<node-id>"
    ) { call throws(CommandError) in try replyReplicas(call) }

    static let slaves = Command(
        "cluster|slaves",
        "Shows the replicas of a primary. This is the old name of CLUSTER REPLICAS.",
        arity: .exactly(3),
        flags: [.admin, .stale],
        group: .cluster,
        since: "3.0.0",
        status: .deprecated(since: "5.0.0", replacedBy: "`CLUSTER REPLICAS`"),
        tips: ["nondeterministic_output"],
        scope: .nothing,
        syntax: "<node-id>"
    ) { call throws(CommandError) in try replyReplicas(call) }

    static let failureReports = Command(
        "cluster|count-failure-reports",
        "Returns how many nodes report a node as failing.",
        arity: .exactly(3),
        flags: [.admin, .stale],
        group: .cluster,
        since: "3.0.0",
        complexity: "O(N) where N is the number of failure reports",
        tips: ["nondeterministic_output"],
        scope: .nothing,
        syntax: "<node-id>"
    ) { call throws(CommandError) in
        let name = call.arguments[2].text
        try call.askCluster { context, reply in
            do throws(ClusterError) {
                reply.integer(try context.state.countFailureReports(of: name, at: context.now))
            } catch {
                reply.error("ERR \(error.text)")
            }
        }
    }

    static let saveConfig = Command(
        "cluster|saveconfig",
        "Saves the state of the cluster to nodes.conf and waits until it is on disk.",
        arity: .exactly(2),
        flags: flags,
        traits: .endsLoading,
        group: .cluster,
        since: "3.0.0",
        scope: .nothing
    ) { call throws(CommandError) in
        try call.administer { (context) throws(ClusterError) in context.state.saveConfiguration() }
    }

    static let setConfigEpoch = Command(
        "cluster|set-config-epoch",
        "Sets the configuration epoch of a new node.",
        arity: .exactly(3),
        flags: flags,
        group: .cluster,
        since: "3.0.0",
        scope: .nothing,
        syntax: "<config-epoch:integer>"
    ) { call throws(CommandError) in
        let epoch = try call.integer(2)
        try call.administer { (context) throws(ClusterError) in
            try context.state.setConfigEpoch(epoch, at: context.now)
        }
    }

    static let bumpEpoch = Command(
        "cluster|bumpepoch",
        "Makes the configuration epoch of this node the highest in the cluster.",
        arity: .exactly(2),
        flags: flags,
        group: .cluster,
        since: "3.0.0",
        tips: ["nondeterministic_output"],
        scope: .nothing
    ) { call throws(CommandError) in
        try call.askCluster(isChange: true) { context, reply in
            switch context.state.bumpEpoch(at: context.now) {
            case .bumped(let epoch): reply.simple("BUMPED \(epoch)")
            case .still(let epoch): reply.simple("STILL \(epoch)")
            }
        }
    }
}
