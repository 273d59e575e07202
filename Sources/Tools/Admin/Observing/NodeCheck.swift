// Finds the reasons for which one node refuses or delays commands.

internal import ApusArchive
internal import ApusCluster
internal import ApusLink
internal import ApusProtocol

struct NodeCheck {
    let node: Survey.Node
    private let cluster: RemoteCluster
    private let survey: Survey
    private let kinds: [FindingKind]
    /// The pairs of database and key from CLUSTER CONTENTION.
    private var contended: [Reply] = []

    init(_ node: Survey.Node, _ cluster: RemoteCluster, _ survey: Survey) {
        (self.node, self.cluster, self.survey) = (node, cluster, survey)
        kinds =
            if !node.isUp { node.refusal.map { [$0] } ?? [] } else if let list = node.clusterInfo.values[Self.field] {
                list.split(separator: ",").compactMap { FindingKind(rawValue: String($0)) }
            } else { Self.inferredKinds(of: node, cluster) }
        guard kinds.contains(.contendedKeys) else { return }
        contended = (try? cluster.connection(to: node).call("CLUSTER", "CONTENTION"))?.elements ?? []
    }

    var findings: [Finding] {
        kinds.compactMap { kind in
            explanation(of: kind).map { Finding(kind, "\(node.address) \($0.text)", remedy: $0.remedy) }
        }
    }

    var refusesWrites: Bool {
        !node.line.slots.isEmpty
            && !Set(kinds).isDisjoint(with: [.failingDisk, .outOfMemory, .tooFewReplicas, .loading])
    }

    var lacksWriteQuorum: Bool {
        guard kinds.contains(.tooFewReplicas), let quorum = setting("replica-write-quorum").flatMap({ Int($0) }) else {
            return false
        }
        return linkedReplicaCount < quorum
    }

    private static let field = "cluster_findings"

    private var endByReset: String {
        "The finding ends after a day, or with \(toolCall("call", sending: ["CONFIG", "RESETSTAT"]))."
    }

    private var linkedReplicaCount: Int { survey.replicas(of: node.id).count(where: \.isLinked) }
    private var lostAfter: Int64 { Int64(node.clusterInfo.number("cluster_writes_lost_after")) }

    /// Nil if the node or the user cannot read it.
    private func setting(_ name: String) -> String? {
        try? cluster.connection(to: node).call("CONFIG", "GET", name).fields[name]?.text
    }

    /// The greatest number in a field of INFO. A limit for all nodes must fit each of them.
    private func greatest(_ field: String) -> Int {
        min(survey.nodes.map { $0.info.number(field) }.max() ?? 0, .max / 2)
    }

    private var lackOfReplicas: (text: String, remedy: String) {
        let (text, start) = (
            "refuses writes (NOREPLICAS), because too few replicas follow it.", "Start or add replicas"
        )
        guard lacksWriteQuorum, let quorum = setting("replica-write-quorum").flatMap({ Int($0) }) else {
            guard let count = Int(node.info["min_slaves_good_slaves"]) else {
                return (text, "\(start), or lower `replica-write-quorum`.")
            }
            return (text, "\(start), or run \(settingCall("min-replicas-to-write", count)).")
        }
        // A recovery lowers the quorum only on this primary, and only until it has its replicas.
        let remedy =
            !survey.nodes.allSatisfy(\.isUp)
            ? "If its other nodes are gone for good, run \(toolCall("recover"))"
            : survey.replicas(of: node.id).count < quorum && node.info.values["data_shard"] != nil
                ? "To accept fewer copies of each write until then, run \(toolCall("recover"))"
                : "To accept fewer copies of each write, run \(settingCall("replica-write-quorum", linkedReplicaCount))"
        return ("\(text) Without its write quorum, it can also hold up reads (NOQUORUM).", "\(start). \(remedy).")
    }

    /// The first step for a sick primary, with a space after it. It is empty if no fit replica can take the role.
    private var handOver: String {
        let signs: [FindingKind] = [.failedSave, .sickDisk, .stallingProcess]
        let successor = survey.replicas(of: node.id).first { replica in
            replica.isLinked && !signs.contains(where: replica.reports)
        }
        guard let successor, !node.line.slots.isEmpty else { return "" }
        return "To give its role to a fit replica, run \(successor.address.clientCall("CLUSTER", "FAILOVER")). "
    }

    private var slowness: SlownessAdvice { SlownessAdvice(node: node, cluster: cluster, survey: survey) }

    private func crowd(_ text: String) -> (text: String, remedy: String) {
        let (group, raise) = (slowness.connections, settingCall("maxclients", max(1, greatest("maxclients")) * 2))
        return (text + group.text, "Close idle clients, or run \(raise).\(group.remedy)")
    }

    private var connectionsInMemory: (text: String, remedy: String) {
        let group = slowness.connections
        return (
            "has so many connections that they take a quarter of its maxmemory." + group.text,
            "Close idle clients, or raise `maxmemory`." + group.remedy
        )
    }

    private var meeting: String {
        let member = survey.witnesses.first { !$0.knows(node.id) }?.address
        return member?.clientCall("CLUSTER", "MEET", node.ip, node.address.port, node.line.busPort)
            ?? "CLUSTER MEET on a member"
    }

    private var contendedText: String {
        guard !contended.isEmpty else {
            return "the keys that \(node.address.clientCall("CLUSTER", "CONTENTION")) lists"
        }
        func name(_ pair: Reply) -> String { shownName(pair[1].bytes ?? []) }
        return Dictionary(grouping: contended) { $0[0].integer ?? 0 }.sorted { $0.key < $1.key }
            .map { "\($0.value.map(name).sorted().joined(separator: ", ")) in database \($0.key)" }.joined(
                separator: ", and "
            )
    }

    /// Returns nil for the kinds that `LayoutCheck` and `Survey+Settings.swift` explain.
    private func explanation(of kind: FindingKind) -> (text: String, remedy: String)? {
        let address = node.address
        let save = node.info["rdb_last_bgsave_status"] == "err" ? "BGSAVE" : "BGREWRITEAOF"
        let repair =
            "Make room on its disk, or repair it; its log has the reason. Then run \(address.clientCall(save))."
        return switch kind {
        case .failingDisk: ("refuses writes (MISCONF), because it cannot write its files.", handOver + repair)
        case .failedSave: ("cannot write its files.", repair)
        case .failingArchive:
            (
                "cannot keep its archive up to date. \(node.info["archive_error"])",
                "Mend the cause. Meanwhile the log waits on the node's disk, up to `archive-spool-size`."
            )
        case .failingStandby:
            (
                "does not follow its source. \(node.info["standby_error"])",
                "Mend the cause, and the standby goes on by itself. If the changes that it needs are lost, `apus cluster standby` copies all data again. If the source is lost, promote this side."
            )
        case .superseded:
            (
                "refuses writes (READONLY). \(node.info["standby_error"])",
                "Send the clients to the side that leads. Then `apus cluster standby` makes this one its standby."
            )
        case .archiveGap:
            (
                "reports a gap in the archive: \(node.info["archive_last_gap"]).",
                "With the `archive-url`, `apus archive list` shows the times that remain. \(endByReset)"
            )
        case .lostWrites:
            (
                "was elected after more failures than the write quorum covers. Writes "
                    + "\(lostAfter > 0 ? "after about \(WallTime(lostAfter))" : "of an unknown time") may be lost.",
                "Let the applications check their last writes of that time. \(endByReset)"
            )
        case .commentAsSecret:
            (
                "has a comment in the first line of its cluster-secret-file, which Apus 1.2 takes for the secret.",
                "When all members are upgraded, leave only a random secret in the file, and run "
                    + (setting("cluster-secret-file").map {
                        address.clientCall("CONFIG", "SET", "cluster-secret-file", $0) + "."
                    }
                        ?? "CONFIG SET cluster-secret-file with its path.")
            )
        case .unfinishedRecovery:
            (
                "keeps lost slots closed, because a recovery has not finished.",
                "If it no longer runs, run \(toolCall("recover")) again."
            )
        case .lostData:
            (
                "serves slots that have lost their keys, because their shard has restarted without its data files, or with a part of them.",
                "Run \(toolCall("recover")), with `--from FOLDER` if there is only a backup. It brings the lost keys "
                    + "back, and keeps the newer ones. With `--without-data`, it only ends this finding."
            )
        case .dataSetAside:
            (
                "has set data files aside at a start, in a folder `set-aside-*` of its `dir`.",
                "If the cluster has their keys, delete the folder, or move it out of `dir`. Otherwise the log of the "
                    + "node has the commands that import them."
            )
        case .loweredQuorum:
            (
                "has a lower write quorum since a recovery, so its failure can lose acknowledged writes.",
                "Start new nodes, or add replicas. The quorum rises by itself when they have the data."
            )
        case .slowDisk: slowness.slowDisk
        case .slowReplicas: slowness.slowReplicas
        case .slowRequests: slowness.slowRequests
        case .slowReader: slowness.slowReader
        case .largeKey: slowness.largeKey
        case .manyClients where node.info.number("connected_clients") < node.info.number("maxclients") / 4 * 3:
            connectionsInMemory
        case .manyClients: crowd("will soon refuse connections, because it is near maxclients.")
        case .sickDisk:
            (
                "has a disk that hangs, is very slow or fails.",
                handOver + "Repair the disk, or make room on it. Its log and the metrics `apus_disk_wait_seconds` and "
                    + "`apus_disk_failing` name the files."
            )
        case .stallingProcess:
            (
                "runs only now and then, so its commands wait.",
                handOver + "Give its machine more processor time or memory, and look for swapping and for CPU limits."
            )
        case .outOfMemory, .nearlyFull:
            MemoryAdvice(node, survey).aboutNode(
                isFull: kind == .outOfMemory,
                largerLimit: max(greatest("used_memory") / 2 * 3, greatest("maxmemory"))
            )
        case .fullDatabase, .nearlyFullDatabase:
            MemoryAdvice(node, survey).aboutDatabase(
                isFull: kind == .fullDatabase,
                limits: setting("database-maxmemory")
            )
        case .tooFewReplicas: lackOfReplicas
        case .loading: ("refuses commands (LOADING), because it loads its data.", "Wait until it has finished.")
        case .slowScript:
            (
                "refuses commands (BUSY), because a script takes long.",
                "Wait, or run \(address.clientCall("SCRIPT", "KILL")) or \(address.clientCall("FUNCTION", "KILL"))."
            )
        case .paused:
            (
                "holds commands back, because of CLIENT PAUSE or a shutdown.",
                "Wait, or end the pause with \(address.clientCall("CLIENT", "UNPAUSE"))."
            )
        case .tooManyClients: crowd("refuses connections, because it has reached maxclients.")
        case .staleReplica:
            (
                "refuses reads (MASTERDOWN), because it has no link to its primary.",
                "Bring back the link, or run \(settingCall("replica-serve-stale-data", "yes"))."
            )
        case .divergedReplica:
            (
                "could not apply a change of its primary, so its data differ.",
                "Its log names the change. Remove the cause, such as a lower limit or an older version, and restart it."
            )
        case .openBus:
            (
                "has passwords, but lets each client with a certificate use its bus, and there act as any user.",
                "Set `tls-cluster-names` or `cluster-secret` on all nodes."
            )
        case .stuckTransaction:
            (
                "holds commands back, because a transaction across shards has locked keys and does not end.",
                "\(address.clientCall("CLUSTER", "TRANSACTIONS")) names the slot that it waits for. That slot and this "
                    + "shard each need a primary that takes writes, with its disk and its write quorum."
            )
        case .misplacedKeys:
            (
                "refuses the keys of a database, because its data are from a time with other single-shard-databases.",
                "Save this node's RDB file, send CLIENT CAPA databases, SELECT and FLUSHDB to its cluster port, "
                    + "and bring the keys back from the file with `apus cluster restore`."
            )
        case .outdatedPlacement:
            (
                "has other single-shard-databases in its configuration than the cluster, whose rule it follows.",
                "\(address.clientCall("CONFIG", "GET", "single-shard-databases")) shows that rule. Write it into the "
                    + "file, or change the cluster with CONFIG SET."
            )
        case .contendedKeys:
            (
                "delays transactions across shards, which often wait for \(contendedText).",
                "Give their program an empty database of `single-shard-databases`, or give its keys one hash tag. "
                    + "\(copyOfContendedDatabase) copies their database to the one in the variable TO, and ends when the writes stop."
            )
        case .forgottenNode:
            (
                "refuses commands (CLUSTERDOWN), because the cluster has forgotten it.",
                "Bring it back with \(meeting), or stop it."
            )
        default: nil
        }
    }

    /// Reads INFO of a server that reports no findings. A setting is asked for only if it decides.
    private static func inferredKinds(of node: Survey.Node, _ cluster: RemoteCluster) -> [FindingKind] {
        func setting(_ name: String) -> String? {
            try? cluster.connection(to: node).call("CONFIG", "GET", name).fields[name]?.text
        }
        let (info, takesWrites) = (node.info, !node.line.slots.isEmpty)
        let failures = ["rdb_last_bgsave_status", "aof_last_write_status", "aof_last_bgrewrite_status"].map {
            info[$0] == "err"
        }
        let stopsAfterSave = failures[0] && setting("save") != "" && setting("stop-writes-on-bgsave-error") != "no"
        let refusesForDisk = takesWrites && (stopsAfterSave || failures[1])
        let goodCount = Int(info["min_slaves_good_slaves"])
        let lacksGood = goodCount.map { $0 < setting("min-replicas-to-write").flatMap { Int($0) } ?? 1 } ?? false
        let quorum = takesWrites && !info["apus_version"].isEmpty ? setting("replica-write-quorum") : nil
        let lacksQuorum = info.number("connected_slaves") < quorum.flatMap { Int($0) } ?? 0
        let claims: [(FindingKind, Bool)] = [
            (.failingDisk, refusesForDisk),
            (.failedSave, failures.contains(true) && !refusesForDisk),
            (.outOfMemory, takesWrites && isOutOfMemory(info)),
            (.tooFewReplicas, takesWrites && (lacksGood || lacksQuorum)),
            (.loading, node.isPrimary && info["loading"] == "1"),
            (.paused, ["all", "write"].contains(info["paused_actions"])),
            (.tooManyClients, (1...max(1, info.number("connected_clients"))).contains(info.number("maxclients"))),
            (.staleReplica, !node.isPrimary && !node.isLinked && setting("replica-serve-stale-data") == "no"),
            (.divergedReplica, info["replica_diverged"] == "1"),
        ]
        return claims.filter(\.1).map(\.0)
    }

    private var copyOfContendedDatabase: String {
        let source = contended.first?[0].integer.map { "\($0)" } ?? "${FROM:?}"
        return toolCall("import", "--until-idle", "--database", ShellVariable("TO", after: source + ":"), node.address)
    }

    private static func isOutOfMemory(_ info: InfoFields) -> Bool {
        let (limit, policy) = (info.number("maxmemory"), info["maxmemory_policy"])
        guard FindingKind.isMemoryFull(roomBytes: info.freeByteCount, limitBytes: limit) else { return false }
        let databases = info.keyCounts.keys.map { info["db\($0)"] }
        return policy == "noeviction"
            || databases.allSatisfy { policy.hasPrefix("volatile") && $0.split(separator: ",").contains("expires=0") }
    }
}

extension Survey.Node {
    /// Why a node that runs has refused the survey; nil if it has answered, or is silent.
    var refusal: FindingKind? {
        switch failure?.refusal {
        case .slowScript: .slowScript
        case .loading: .loading
        case .tooManyClients: .tooManyClients
        case .staleReplica: .staleReplica
        default: nil
        }
    }
}
