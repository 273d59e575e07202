// CONFIG, which reads and changes the configuration for all workers, rewrites the configuration file, and resets
// statistics.

internal import ApusArchiver
internal import ApusCluster
internal import ApusColdValues
internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusServer
internal import ApusStorage
internal import ApusSystem
internal import Glibc
internal import Synchronization

enum ConfigCommands {
    static let all = [config]

    static let config = Command(
        "config",
        "A container for commands about the configuration.",
        group: .server,
        since: "2.0.0",
        helpSince: "5.0.0",
        subcommands: [get, set, rewrite, resetStat]
    )

    private static let flags: CommandFlags = [.admin, .noscript, .loading, .stale]

    static let get = Command(
        "config|get",
        "Returns the values of directives. Names may be patterns.",
        arity: .atLeast(3),
        flags: flags,
        group: .server,
        since: "2.0.0",
        history: ["7.0.0": "Takes several patterns."],
        complexity: "O(N) when N is the number of configuration parameters provided",
        scope: .nothing,
        syntax: "<parameter>..."
    ) { call throws(CommandError) in
        // Copying the configuration takes longer than looking up one name. A pattern can take too long for the lock.
        let names = call.arguments.from(2).arrays
        let single = names.count == 1 ? call.node.configuration.withLock { $0.value(of: names[0].text) } : nil
        let found = single.map { [(names[0], $0)] } ?? call.node.configuration.current.values(matching: names)
        call.reply.map(found.count)
        for (name, value) in found {
            name.withBytes { call.reply.bulk($0) }
            if call.executor.isRouted, name.withBytes({ $0.isWord("databases") || $0.isWord("cluster-databases") }) {
                call.reply.bulk(Int64(call.selectableDatabaseCount))
            } else if let map = call.executor.slotMap, name.withBytes({ $0.isWord(Directive.placementName) }) {
                call.reply.bulk(DatabaseRanges(map.placement.databases).description)
            } else {
                value.withBytes { call.reply.bulk($0) }
            }
        }
    }

    static let set = Command(
        "config|set",
        "Changes directives. If one value is invalid, none is changed.",
        arity: .atLeast(4),
        flags: flags,
        group: .server,
        since: "2.0.0",
        history: ["7.0.0": "Takes several directives."],
        complexity: "O(N) when N is the number of configuration parameters provided",
        tips: ["request_policy:all_nodes", "response_policy:all_succeeded"],
        scope: .everything,
        syntax: "data{<parameter> <value>}...",
        secrets: .values(from: 2) { Directive.named($0.text.lowercased())?.traits.contains(.sensitive) ?? false }
    ) { call throws(CommandError) in
        guard call.arguments.count % 2 == 0 else { throw .syntax }
        guard try !PlacementCommands.change(call.arguments, for: call) else { return }
        let pairs = (1..<call.arguments.count / 2).map {
            (name: call.arguments[2 * $0].array, value: call.arguments[2 * $0 + 1].array)
        }
        try call.requireFitForStandby(.settings(pairs))
        if call.node.storage.isLoading || call.node.storage.isStaging {
            let directives = pairs.compactMap { Directive.named($0.name.text.lowercased()) }
            guard !directives.contains(where: { $0.traits.contains(.fixedWhileLoading) }) else {
                return call.reply.error(Executor.loadingText)
            }
        }
        let setsPassword = pairs.contains { $0.name.withBytes { $0.isWord("requirepass") } }
        let former = call.clusterConfiguration
        do throws(ChangeError) {
            try call.node.changeConfiguration(pairs, isLocal: call.client?.isLocal ?? false, by: call)
        } catch {
            return call.reply.error("ERR " + error.text.text)
        }
        // The next command must see what the cluster's thread makes of the change. This part of the reply is empty.
        if call.clusterConfiguration != former { try? call.askCluster(isChange: true) { _, _ in } }
        let caller = call.session.id
        // Each worker reads the node's current configuration, which may already include a later CONFIG SET.
        call.askWorkers { worker in
            worker.configurationDidChange(worker.node.configuration.current)
            if setsPassword { worker.usersDidChange([User.defaultName], by: caller) }
        } _: { _, reply in
            reply.ok()
        }
    }

    static let rewrite = Command(
        "config|rewrite",
        "Writes the current configuration to the configuration file.",
        arity: .exactly(2),
        flags: flags,
        group: .server,
        since: "2.8.0",
        tips: ["request_policy:all_nodes", "response_policy:all_succeeded"],
        scope: .nothing
    ) { call throws(CommandError) in
        try rewrite(call, everything: false)
    }

    /// Rewrites the configuration file and replies. With `everything`, directives with default values are written, too.
    static func rewrite(_ call: Call, everything: Bool) throws(CommandError) {
        guard let path = call.node.configurationPath else {
            throw .text("ERR The server is running without a config file")
        }
        do throws(SystemError) {
            try call.node.rewriteConfiguration(at: path, everything: everything)
            call.node.log.notice("CONFIG REWRITE executed with success.")
            call.reply.ok()
        } catch {
            call.node.log.warning("CONFIG REWRITE failed: \(error.reason)")
            call.reply.error("ERR Rewriting config file: \(error.reason)")
        }
    }

    static let resetStat = Command(
        "config|resetstat",
        "Resets the counters that INFO shows.",
        arity: .exactly(2),
        flags: flags,
        group: .server,
        since: "2.0.0",
        tips: ["request_policy:all_nodes", "response_policy:all_succeeded"],
        scope: .everything
    ) { call throws(CommandError) in
        for keyspace in call.keyspaces { keyspace.resetStatistics() }
        call.executor.core.memory.resetStatistics()
        call.executor.core.denials.withLock { $0.counts = [:] }
        call.node.replication.resetStatistics()
        call.node.memberCounters.reset()
        call.node.archiver.resetStatistics()
        call.node.cluster?.tell { $0.state.forgetPossibleLoss() }
        call.node.coldStorage.resetStatistics()
        call.askWorkers {
            $0.resetStatistics()
        } _: { _, reply in
            reply.ok()
        }
    }
}

extension Node {
    /// Changes directives and applies them to all partitions, which must be locked. The caller must notify the workers.
    ///
    /// - Parameter isShared: whether the change is a shared entry, which the node of its author has logged.
    func changeConfiguration(
        _ pairs: [(name: [UInt8], value: [UInt8])],
        isLocal: Bool,
        isShared: Bool = false,
        by call: Call
    ) throws(ChangeError) {
        var (changed, risks) = ([Directive](), [String]())
        let isChanged = try configuration.withLock { (configuration) throws(ChangeError) in
            let password = configuration.requirePass
            let isChanged = try configuration.change(
                pairs,
                allowsProtected: configuration.protectedConfigsPermission.allows(isLocal: isLocal)
            ) { (old, new, directives) throws(ApplyError) in
                try hold(old, &new, directives)
                (changed, risks) = (directives, new.warnings(after: old))
            }
            if case let new = configuration.requirePass, new != password { users.withLock { $0.require(new) } }
            return isChanged
        }
        guard isChanged else { return }
        let new = configuration.current
        if !isShared { ChangeRecord(settings: pairs).write(by: call) }
        for risk in risks { log.warning(risk) }
        warn(of: changed, in: new, call)
        apply(new, call.executor)
    }

    /// Logs the likely mistakes in a change that was accepted.
    private func warn(of changed: [Directive], in new: Configuration, _ call: Call) {
        for directive in changed {
            if !directive.isEffective { log.warning(Directive.warning(withoutEffect: directive.name)) }
            if let warning = host.warning(about: directive.name) { log.warning(warning) }
            if directive.name == "cluster-secret-file" { warnOfSecretFile(new) }
            if directive.name == "maxmemory" { warnIfExceeded(maxMemory: new.maxMemory, call) }
        }
        for doubt in new.doubts(aboutSecrets: changed) { log.warning(doubt) }
    }

    private func warnIfExceeded(maxMemory: Int, _ call: Call) {
        let used = call.hold.usedBytes + core.memory.baseBytes + core.memory.clientBytes
        guard maxMemory > 0, used > maxMemory else { return }
        log.warning(
            "WARNING: the new maxmemory value set via CONFIG SET (\(maxMemory)) is smaller than the current memory "
                + "usage (\(used)). This will result in key eviction and/or the inability to accept new write "
                + "commands depending on the maxmemory-policy."
        )
    }

    func crossSlotObstacle(after old: Configuration) -> String? {
        guard !old.singleShard.allowsCrossSlot else { return nil }
        guard (try? slotMigrations.requireNone()) != nil else { return "slots are moving to another shard" }
        return core.conditions.current.slotMap?.singleShard.obstacle
    }

    /// Applies new values that need changes outside the configuration, such as listening sockets.
    private func hold(
        _ old: Configuration,
        _ new: inout Configuration,
        _ changed: [Directive]
    ) throws(ApplyError) {
        try new.checkClusterFeatures(crossSlotObstacle: crossSlotObstacle(after: old))
        for name in changed.lazy.map(\.name) {
            switch name {
            case "appendonly":
                guard !new.isAppendOnly || storage.appendOnlyFile.startDiskThread() else {
                    throw ApplyError(directive: name, reason: Thread.refusalReason)
                }
            case "dir":
                do throws(Refusal) { new.directory = try enterDirectory(old, new) } catch {
                    throw ApplyError(directive: name, reason: error.reason)
                }
            case "cluster-secret", "cluster-secret-file":
                do throws(ApplyError) { try new.readClusterSecretFile() } catch {
                    throw ApplyError(directive: name, reason: error.reason)
                }
            case "port", "tls-port", "bind", "tcp-backlog", "tls-cluster", "gateway-port", "gateway-tls-port":
                let opensGateway =
                    old.gateway.port == 0 && new.gateway.port != 0
                    || old.tls.gatewayPort == 0 && new.tls.gatewayPort != 0
                if opensGateway, let obstacle = core.conditions.current.slotMap?.gatewayObstacle {
                    throw ApplyError(directive: name, reason: obstacle)
                }
                do throws(SystemError) {
                    if name != "tls-cluster" { try relisten(old, new) }
                    try relistenOnBus(old, new)
                } catch {
                    let reason =
                        name == "bind"
                        ? "Failed to bind to specified addresses."
                        : "Unable to listen on this port. Check server logs."
                    throw ApplyError(directive: name, reason: reason)
                }
            case "maxclients":
                guard raiseFileLimit(for: new.maxClients) else {
                    throw ApplyError(
                        directive: name,
                        reason: "The operating system is not able to handle the specified number of clients, try with "
                            + "\(mostClients)"
                    )
                }
            default:
                do throws(Refusal) { try host.apply(name, of: new) } catch {
                    throw ApplyError(directive: name, reason: error.reason)
                }
            }
        }
        if new.isAppendOnly, !old.isAppendOnly {
            do throws(SystemError) { try AppendOnlyFile.checkFolder(new) } catch {
                log.warning("The append-only file cannot be turned on: \(error)")
                throw ApplyError(directive: "appendonly", reason: "Unable to turn on AOF. Check server logs.")
            }
        }
        if let name = changed.first(where: { $0.name.hasPrefix("tls-") || $0.name == "gateway-tls-port" })?.name,
            (try? encryption.configure(new.tls)) == nil
        {
            throw ApplyError(directive: name, reason: "Unable to update TLS configuration. Check server logs.")
        }
    }

    /// Moves to the folder of `new`, and returns its absolute path.
    private func enterDirectory(_ old: Configuration, _ new: Configuration) throws(Refusal) -> String {
        // When a refused change is undone, `old` has the refused directory, which the node is not in.
        let present = host.directory ?? old.directory
        let path = try host.enterDirectory(new.directory)
        guard path == present || !old.isAppendOnly || !new.isAppendOnly else {
            _ = try? host.enterDirectory(present)
            throw Refusal("The append-only file is in the present directory. Switch appendonly off first.")
        }
        return path
    }

    /// Replaces the file at `path` by one with the current configuration.
    func rewriteConfiguration(at path: String, everything: Bool = false) throws(SystemError) {
        try rewritingLock.withLock { _ throws(SystemError) in
            guard let file = Files.read(path) ?? (errno == ENOENT ? [] : nil) else { throw SystemError("read \(path)") }
            let text = configuration.withLock {
                let (users, roles) = declarations($0)
                return $0.rewritten(file, users: users, roles: roles, everything: everything)
            }
            try Files.replace(path, with: text)
        }
    }
}

extension Call {
    /// The part of the node's configuration that the cluster's thread uses; nil without one.
    fileprivate var clusterConfiguration: ClusterConfiguration? {
        isClusterEnabled ? node.configuration.withLock { ClusterConfiguration($0) } : nil
    }
}

extension Worker {
    fileprivate func resetStatistics() {
        executor.resetStatistics()
        traffic = TrafficMeter()
        requests.resetStatistics()
        resetGatewayStatistics()
        housekeeping.defragmenter.resetStatistics(at: Clock.monotonicNanoseconds())
    }
}
