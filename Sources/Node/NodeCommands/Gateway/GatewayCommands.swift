// The commands that answer differently on the gateway, where the cluster looks like one stand-alone server.
//
// The sessions of the gateway have a command table of their own, in which these variants replace the originals.

internal import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusProtocol
internal import ApusServer
internal import ApusSystem
internal import Synchronization

enum GatewayCommands {
    /// Returns the command that the gateway has in place of `command`.
    static func variant(of command: Command) -> Command {
        if let variant = ownVariant(of: command) { return variant }
        let subcommands = command.subcommands.map(variant)
        return subcommands.elementsEqual(command.subcommands, by: ===)
            ? command : Command(variantOf: command, subcommands: subcommands)
    }

    private static func ownVariant(of command: Command) -> Command? {
        switch command.name {
        case "cluster", "cluster|transactions", "cluster|relay", "cluster|place", "cluster|standby-batch",
            "cluster|standby-flush", "cluster|standby-read":
            return nil
        case "cluster|everywhere":
            return refusal(
                of: command,
                "ERR This instance has cluster support disabled. Omit CLUSTER EVERYWHERE, because the gateway changes all nodes"
            )
        case _ where command.group == .cluster, "cluster|recovery", "cluster|standby", "trimslots":
            return refusal(of: command, "ERR This instance has cluster support disabled")
        case "sync", "psync", "replconf":
            return refusal(of: command, advice: "`apus cluster backup` copies the data of all shards")
        case "replicaof", "slaveof", "client|import-source":
            return refusal(of: command, advice: "`apus cluster import` copies another server into all shards")
        case "failover": return refusal(of: command, advice: "`apus cluster failover` replaces the primary of a shard")
        case "sentinel":
            return refusal(
                of: command,
                advice: "A client of the gateway needs no Sentinel, because it keeps its connection in a failover"
            )
        // The state of the entry node says nothing about the data.
        case "ping": return Command(variantOf: command, flags: command.flags.union([.loading, .stale]))
        case "role": return role(command)
        case "config|set": return configSet(command)
        case "config|rewrite":
            // The changes through a gateway are saved already.
            return Command(variantOf: command) { call throws(CommandError) in
                if call.node.hasSharedConfigurationFile { call.reply.ok() } else { try command.runBody(call) }
            }
        case _ where SharedChange.commandNames.contains(command.name), "function|flush", "function|restore":
            return Command(
                variantOf: command,
                flags: command.flags.subtracting([.write, .denyoom]).union([.loading, .stale]),
                scope: .nothing
            ) { call in
                if !command.flags.contains(.write) || !call.refuseOnStandby() { share(call) }
            }
        case _ where command.traits.contains(.changesDefinitions):
            return Command(variantOf: command, flags: command.flags.subtracting(.write)) { call throws(CommandError) in
                if !call.refuseOnStandby() { try command.runBody(call) }
            }
        default: return ClusterMerges.variant(of: command)
        }
    }

    private static func refusal(of command: Command, advice: String) -> Command {
        let title = String(command.name.uppercased().map { $0 == "|" ? " " : $0 })
        return refusal(of: command, "ERR \(title) concerns one node, and the gateway stands for a cluster. \(advice)")
    }

    private static func refusal(of command: Command, _ text: String) -> Command {
        let flags = command.flags.intersection([.admin, .noscript]).union([.loading, .stale])
        return Command(variantOf: command, flags: flags, routing: .local, scope: .nothing) { $0.reply.error(text) }
    }

    private static func role(_ original: Command) -> Command {
        Command(variantOf: original) { call in
            call.reply.array(3)
            call.reply.bulk("master")
            call.reply.integer(0)
            call.reply.array(0)
        }
    }

    // MARK: Changes of the whole cluster

    private static func configSet(_ original: Command) -> Command {
        Command(variantOf: original) { call throws(CommandError) in
            guard try !PlacementCommands.change(call.arguments, for: call) else { return }
            let directives = stride(from: 2, to: call.arguments.count, by: 2).map {
                Directive.named(call.arguments[$0].text.lowercased())
            }
            let isAlone = call.executor.slotMap?.members.count ?? 1 == 1
            for case (let directive?, let position) in zip(directives, stride(from: 3, to: call.arguments.count, by: 2))
            where !isAlone && secretNames.contains(directive.name) {
                // A file is read again even if its path stays.
                let (value, isFile) = (call.arguments[position], directive.traits.contains(.reloads))
                guard call.configuration.value(of: directive.name) != value.array || isFile && !value.isEmpty else {
                    continue
                }
                return call.reply.error(refusal(ofSecret: directive.name, path: isFile ? value.text : nil, call))
            }
            let isShared = directives.map { $0 != nil && $0?.obstacleToSharing == nil }
            if !isShared.contains(false) { return share(call) }
            // The original refuses an unknown or immutable directive, and then changes nothing.
            guard isShared.contains(true), directives.allSatisfy({ $0?.traits.contains(.immutable) == false }) else {
                return try original.runBody(call)
            }
            throw .text("ERR Some of these settings apply to all nodes, and others to this one. Set them separately")
        }
    }

    /// The secrets that must be the same on all nodes.
    private static let secretNames: Set<String> = [
        "requirepass", "masterauth", "masteruser", "cluster-secret", "cluster-secret-previous", "cluster-secret-file",
    ]

    /// The command in the text can be pasted into a shell.
    private static func refusal(ofSecret name: String, path: String?, _ call: Call) -> String {
        func word(_ text: String) -> String { "'" + text.map { $0 == "'" ? #"'\''"# : String($0) }.joined() + "'" }
        let value = path.map(word) ?? #""${NEW:?}""#
        let (node, user) = (call.client?.local.description ?? "", call.session.user?.name.text ?? "")
        return "ERR \(name) must be the same on all nodes, and a secret does not cross the bus. Put it into "
            + "\(path == nil ? "$NEW" : "the file on each machine") and your password into $APUS_PASSWORD, and run "
            + "`apus cluster call CONFIG SET \(name) \(value)\(name == "requirepass" ? " masterauth \(value)" : "") "
            + "--node \(word(node)) --user \(word(user))`\(call.session.view.usesTLS ? " with your options for TLS" : "")"
    }

    /// Applies the command to all members, and replies as a stand-alone server does.
    private static func share(_ call: Call) {
        let wordLimits = ["function|flush": 3, "function|restore": 4]
        guard call.arguments.count <= wordLimits[call.command.name] ?? .max else { return call.replySubcommandSyntax() }
        do throws(SharedChange.Invalid) {
            let change = try SharedChange(call.command, call.arguments, call.executor)
            var deletedCount = 0
            if case .userDeletion(let names) = change {
                deletedCount = Set(names).count { call.node.user(named: $0) != nil }
            } else if case .roleDeletion(let names) = change {
                let users = call.node.users.withLock { $0 }
                deletedCount = Set(names).count { users[role: $0] != nil }
            }
            EverywhereCommand.share(change, for: call) { [deletedCount] change, report, reply in
                if let error = report.errorReply { return reply.error(error) }
                switch change {
                case .library(let name, _, _): reply.bulk(name)
                case .userDeletion, .roleDeletion: reply.integer(deletedCount)
                default: reply.ok()
                }
            }
        } catch {
            call.reply.error(error.text)
        }
    }
}
