// Explains the findings about slow requests, large keys and connections. Each asks the node who or what is the cause.

internal import ApusCluster
internal import ApusConfiguration
internal import ApusLink
internal import ApusProtocol

struct SlownessAdvice {
    typealias Advice = (text: String, remedy: String)

    private struct SlowRequest {
        let entry: Reply
        let details: [String: Reply]

        var microseconds: Int { entry[2].integer ?? 0 }
        subscript(name: String) -> String { details[name]?.text ?? "" }
    }

    let node: Survey.Node
    let cluster: RemoteCluster
    let survey: Survey

    private var logCall: String { node.address.clientCall("COMMANDLOG", "GET", 10, "SLOW-REQUEST") }

    private func ask(_ request: Request) -> Reply {
        (try? cluster.connection(to: node).pipeline([request]).first) ?? .null
    }

    /// Returns the slowest of the recent requests with one of these causes.
    private func slowest(for causes: String...) -> SlowRequest? {
        let all = ask(["COMMANDLOG", "GET", "128", "SLOW-REQUEST"]).elements.map {
            SlowRequest(entry: $0, details: $0[6].fields)
        }
        // The log also has requests that are too quick or too old for a finding.
        let start = (all.first?.entry[1].integer ?? 0) &- 40
        return all.filter {
            causes.contains($0["cause"]) && $0.microseconds >= 100_000 && $0.entry[1].integer ?? 0 > start
        }.prefix(16).max { $0.microseconds < $1.microseconds }
    }

    private func example(_ request: SlowRequest?) -> String {
        guard let request else { return "" }
        let client = "\(request.entry[4].text) (user \(shownName(request.details["user"]?.bytes ?? [])))"
        let command = request.entry[3][0].bytes == nil ? "A request" : request.entry[3][0].text.uppercased()
        let awaited = request["node"].isEmpty ? "" : ", and has waited for \(request["node"])"
        return " \(command) of \(client) has taken \(request.microseconds / 1000) ms\(awaited)."
    }

    var slowReplicas: Advice {
        let replicas = survey.replicas(of: node.id).names
        return (
            "answers slowly, because its replicas confirm writes late." + example(slowest(for: "quorum")),
            "Give \(replicas.isEmpty ? "its replicas" : replicas) more processor time, or a faster network to this node. "
                + "One fast replica for each of `replica-write-quorum` is enough. \(logCall) lists the requests."
        )
    }

    var slowDisk: Advice {
        let request = slowest(for: "disk")
        let policy = ask(["CONFIG", "GET", "appendfsync"]).fields["appendfsync"]?.text
        if request != nil, policy != "always", node.info.number("tier_reads") > 0 {
            return (
                "answers slowly, because the disk of its tier is too slow." + example(request),
                "Give it a faster disk, or more `maxmemory`."
            )
        }
        let relief = " If a second of writes may be lost with the power, run \(settingCall("appendfsync", "everysec"))."
        return (
            "delays writes, because its disk is too slow." + example(request),
            "Give it a faster disk, or add a shard." + (policy == "always" ? relief : "")
        )
    }

    /// Nil if the node only waits for another one that has a finding of its own.
    var slowRequests: Advice? {
        // A gateway also forwards to its own node, so a cause in this node comes first.
        let request = slowest(for: "queue", "locks", "execution") ?? slowest(for: "forwarding")
        let (text, commands) = ("answers slowly", node.address.clientCall("SLOWLOG", "GET"))
        switch request?["cause"] {
        case "forwarding":
            let awaited = survey.nodes.filter { "\($0.address)" == request?["node"] }
            let kinds: [FindingKind] = [.slowReplicas, .slowDisk, .sickDisk, .stallingProcess, .contendedKeys]
            if awaited.contains(where: { kinds.contains(where: $0.reports) }) { return nil }
            return (
                "\(text) on its gateway, because another node answers late.\(example(request))",
                "Look at the findings of that node, and at the network between both. \(logCall) lists the requests."
            )
        case "locks":
            return (
                "\(text), because other commands or transactions hold the keys.\(example(request))",
                "\(commands) lists the long commands. \(logCall) lists those that have waited."
            )
        default:
            return (
                "\(text), because commands take long, or its workers are busy.\(example(request))",
                "\(commands) lists the long commands. Without any, raise `io-threads`, or add a shard."
            )
        }
    }

    var largeKey: Advice {
        let keys = ask(["MEMORY", "LARGEKEYS"]).elements.map(\.fields)
        let sizes = keys.map { min(max(0, $0["bytes"]?.integer ?? 0), 1 << 52) }
        let names = zip(keys, sizes).prefix(3).map { key, size in
            "the \(key["type"]?.text ?? "key") \(shownName(key["key"]?.bytes ?? [])) in database "
                + "\(key["database"]?.integer ?? 0) with \(byteText(size))"
        }
        let isQueue = keys.contains { ["list", "stream", "zset"].contains($0["type"]?.text) }
        // The limit is that of all nodes, so the remedies of two findings must agree.
        let others = survey.nodes.filter { $0.id != node.id && $0.reports(.largeKey) }.map {
            SlownessAdvice(node: $0, cluster: cluster, survey: survey).ask(["MEMORY", "LARGEKEYS"])[0].fields["bytes"]?
                .integer ?? 0
        }
        let limit = (sizes + others.map { min($0, 1 << 52) }).max().map {
            " If the size is intended, run \(settingCall("large-key-size", $0 * 2))."
        }
        return (
            "has large keys, which delay other clients when they are read whole, saved or moved"
                + (names.isEmpty ? "." : ": \(names.joined(separator: ", "))."),
            (isQueue ? "A queue grows when its consumers are too few or have stopped, so start more. " : "")
                + "Split a large key, or delete it with UNLINK." + (limit ?? "")
        )
    }

    var slowReader: Advice {
        let lines = ClientLine.applications(in: ask(["CLIENT", "LIST"])).filter { $0.number("obl") >= 1 << 20 }
        let mend = "Let its program read faster, or ask for less."
        guard let client = lines.max(by: { $0.number("obl") < $1.number("obl") }) else {
            return ("has closed a subscriber that did not read its messages.", "The log of the node names it. \(mend)")
        }
        let kind = client["flags"].contains("P") ? "subscriber" : "client"
        return (
            "keeps \(byteText(client.number("obl"))) for the \(kind) \(client["addr"]) (\(Self.owner(client["name"], client["user"]))), which does not read fast enough.",
            "\(mend) To free the memory now, run \(node.address.clientCall("CLIENT", "KILL", "ID", client["id"]))."
        )
    }

    /// Names the program with the most connections. Both texts begin with a space, unless they are empty.
    var connections: Advice {
        let lines = ClientLine.applications(in: ask(["CLIENT", "LIST"]))
        guard let group = ConnectionGroup.all(of: lines).first, group.count >= 10 else { return ("", "") }
        let text =
            " \(group.count) connections with \(byteText(group.memoryBytes)) come from \(group.host) (\(Self.owner(group.name, group.user)))."
        let mend = " If that program leaks connections, mend its pool, and restart it."
        // The flag N spares subscribers, blocked consumers and transactions. No filter selects the clients without a name.
        let plain = lines.filter { $0.host == group.host && $0["user"] == group.user && $0["flags"] == "N" }
        let ages = plain.filter { $0["name"] == group.name }.map { $0.number("idle") }.sorted()
        guard ages.count > group.count / 2, case let age = min(ages[ages.count / 2], 60), age >= 5,
            !group.name.isEmpty || plain.allSatisfy({ $0["name"].isEmpty })
        else { return (text, mend) }
        let words = ["CLIENT", "KILL", "IP", group.host, "USER", group.user, "FLAGS", "N", "IDLE", "\(age)"]
        let call = toolCall(
            "send",
            "--node",
            node.address,
            sending: words + (group.name.isEmpty ? [] : ["NAME", group.name])
        )
        return (text, "\(mend) Until then, \(call) closes its idle ones.")
    }

    private static func owner(_ name: String, _ user: String) -> String {
        (name.isEmpty ? "" : "name \(shownName(Array(name.utf8))), ") + "user \(shownName(Array(user.utf8)))"
    }
}

/// Quotes a user's bytes exactly. A backtick would make a part of them look like a command.
package func shownName(_ bytes: [UInt8]) -> String {
    quoted(Array(bytes.prefix(256))).text.map { $0 == "`" ? #"\x60"# : String($0) }.joined()
        + (bytes.count > 256 ? "…" : "")
}
