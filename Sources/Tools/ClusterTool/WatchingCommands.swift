// The subcommands that show a cluster and its problems.

internal import ApusAdmin
internal import ArgumentParser
internal import Glibc

struct Status: ClusterCommand {
    static let configuration = CommandConfiguration(
        abstract: "Shows shards, roles, slots, keys, memory, load and lag.",
        discussion: "The exit code is 2 if the cluster does not serve reads and writes of all slots."
    )

    @Argument(help: "Any node of the cluster, as with --node.") var address: Endpoint?
    @OptionGroup(title: "Connection options") var options: CommonOptions

    func run(_ terminal: Terminal) throws {
        let status = ClusterStatus(try Examiner(options.cluster(at: address, onlyReads: true)).glance())
        terminal.show(lines: status.lines)
        try terminal.show(json: status)
        guard status.state == "ok" else { throw ExitCode(2) }
    }
}

struct Top: ClusterCommand {
    static let configuration = CommandConfiguration(
        abstract: "Shows the latency, the status, and the busiest keys, commands and clients again and again."
    )

    /// In JSON, the fields of the status, `latency` and `activity`.
    private struct Picture: Encodable {
        private enum Key: CodingKey { case latency, activity }

        let status: ClusterStatus
        let latency: ClusterLatency
        let activity: Activity

        func encode(to encoder: any Encoder) throws {
            try status.encode(to: encoder)
            var container = encoder.container(keyedBy: Key.self)
            try container.encode(latency, forKey: .latency)
            try container.encode(activity, forKey: .activity)
        }
    }

    @Argument(help: "Any node of the cluster, as with --node.") var address: Endpoint?
    @Option(help: .init("The time between two pictures.", valueName: "seconds"), transform: fractionalSeconds)
    var interval = 1.0
    @Option(help: .init("End after this many pictures.", valueName: "n")) var count: Int?
    @Option(help: .init("The length of each ranking.", valueName: "n")) var ranks = 5
    @OptionGroup(title: "Connection options") var options: CommonOptions

    func validate() throws {
        guard (0.05...3600).contains(interval) else { throw ValidationError("--interval must be from 0.05 to 3600.") }
        guard count ?? 1 > 0 else { throw ValidationError("--count must be at least 1.") }
        guard (0...32).contains(ranks) else { throw ValidationError("--ranks must be from 0 to 32.") }
    }

    func run(_ terminal: Terminal) throws {
        let cluster = try options.cluster(at: address, onlyReads: true)
        let (examiner, window) = (Examiner(cluster), min(interval, 5))
        var reading: ActivityReading?
        for turn in 0..<(count ?? .max) {
            if turn > 0 { usleep(UInt32((interval - window) * 1e6)) }
            do {
                let former = ranks == 0 ? nil : try (interval > window ? nil : reading) ?? ActivityReading(cluster)
                if turn > 0 || former != nil { usleep(UInt32((turn > 0 ? window : min(max(window, 0.2), 1)) * 1e6)) }
                reading = ranks == 0 ? nil : try ActivityReading(cluster)
                let activity = former.flatMap { reading?.activity(since: $0, limit: ranks) } ?? Activity()
                let examination = try examiner.glance()
                let (status, latency) = (ClusterStatus(examination), ClusterLatency(cluster, examination.survey))
                terminal.show(screen: latency.lines + status.lines + activity.lines)
                try terminal.show(json: Picture(status: status, latency: latency, activity: activity))
            } catch let error as AdminError where turn > 0 {
                terminal.show(screen: [error.description])
            }
        }
    }
}

struct Check: ClusterCommand {
    static let configuration = CommandConfiguration(
        abstract: "Finds problems, and names their remedies.",
        discussion: "The exit code is 2 if there are errors, and 3 if there are only warnings."
    )

    private struct Outcome: Encodable {
        let plan: [String]
        let findings: [Finding]
        let neverCold: NeverColdValues?
    }

    @Argument(help: "Any node of the cluster, as with --node.") var address: Endpoint?
    @Flag(help: "Close open slots, give uncovered slots an owner, and let members meet.") var fix = false
    @OptionGroup var consent: Consent
    @OptionGroup(title: "Connection options") var options: CommonOptions

    func run(_ terminal: Terminal) throws {
        let cluster = try options.cluster(at: address, onlyReads: !fix)
        let change = fix ? try cluster.repairing() : nil
        if let change, !change.plan.isEmpty, try consent.ask(plan: change.plan, terminal) { try change.run(terminal) }
        let examination = try Examiner(cluster).check()
        let (findings, neverCold) = (examination.findings, examination.neverCold)
        terminal.show(
            lines: findings.isEmpty
                ? ["No problem was found."] : findings.flatMap { ["\($0.severity): \($0.text)", "    \($0.remedy)"] }
        )
        if let neverCold { terminal.show(lines: [neverCold.text]) }
        try terminal.show(json: Outcome(plan: change?.plan ?? [], findings: findings, neverCold: neverCold))
        if let worst = findings.first { throw ExitCode(worst.isError ? 2 : 3) }
    }
}

extension ClusterStatus {
    fileprivate var lines: [String] {
        let nodes = shards.flatMap(\.nodes)
        let rows = shards.flatMap { shard in
            shard.nodes.map { $0.cells(slots: $0.id == shard.nodes[0].id ? shard : nil) }
        }
        let header = [
            "NODE", "ID", "ROLE", "ZONE", "HEALTH", "SLOTS", "KEYS", "MEMORY", "OPS/S", "CLIENTS", "LAG", "RANGES",
        ]
        let errorCount = findings.count(where: \.isError)
        let silentCount = shards.count { $0.slotCount > 0 && $0.nodes[0].health == "down" }
        let unknown = silentCount == 0 ? "" : ", and unknown keys of \(counted(silentCount, "silent shard"))"
        let summary =
            "Cluster \(state): \(counted(shards.count { $0.slotCount > 0 }, "shard")), \(counted(nodes.count, "node")), \(coveredSlots) of 16384 slots, \(counted(keys, "key"))"
        let hint =
            "Errors: \(errorCount). Warnings: \(findings.count - errorCount). `apus cluster check` explains them."
        let errors = findings.filter(\.isError).prefix(5).map(\.text)
        let table = Figures.table([header] + rows, numbers: 5...10)
        let restorable = archive.map { archive in
            archive.ageSeconds.map {
                "Archive: the newest time that can be restored is \(Figures.duration(seconds: $0)) old"
            } ?? "Archive: the newest time that can be restored is not known"
        }
        let following = standby.map { standby in
            let lag = standby.lagSeconds.map { ", with a lag of \(Figures.duration(seconds: $0))" } ?? ""
            let title =
                standby.role == "superseded" ? "Superseded" : "Standby of \(standby.source): \(standby.role)\(lag)"
            return title + (standby.error.map { ". \($0)" } ?? "")
        }
        let head: [String] = [summary + unknown, restorable, following, ""].compactMap(\.self)
        return head + table + databaseLines + (findings.isEmpty ? [] : [""] + errors + [Terminal.completing(hint)])
    }

    /// None if the summary says all about the only database.
    private var databaseLines: [String] {
        guard databases.contains(where: { $0.number != 0 || $0.isProtected || $0.isCache || $0.limit != nil }) else {
            return []
        }
        let rows: [[String]] = databases.map { database in
            let place: [String] = database.slot.map { ["\($0)", database.shard ?? "none"] } ?? ["all", "all"]
            let kind: [String] = [database.isProtected, database.isCache].map { $0 ? "yes" : "no" }
            let memory: [String] = [database.bytes.map(byteText) ?? "unknown", database.limit.map(byteText) ?? "none"]
            let keys = "\(database.keys)" + (database.silentShards == nil ? "" : " + ?")
            return ["\(database.number)", keys] + place + kind + memory
        }
        let header = ["DATABASE", "KEYS", "SLOT", "SHARD", "PROTECTED", "CACHE", "MEMORY", "LIMIT PER SHARD"]
        return [""] + Figures.table([header] + rows, numbers: 1...1)
    }
}

extension ClusterStatus.Node {
    /// - Parameter shard: nil for a replica.
    fileprivate func cells(slots shard: ClusterStatus.Shard?) -> [String] {
        let ranges = (shard?.slots ?? []).map { $0[0] == $0[1] ? "\($0[0])" : "\($0[0])-\($0[1])" }
        let figures = [
            keys?.description, memoryBytes.map(byteText), commandsPerSecond?.description, clients?.description,
            lagBytes.map(byteText),
        ]
        return [
            (shard == nil ? "  " : "") + address, String(id.prefix(8)), role, zone, health,
            shard.map { "\($0.slotCount)" } ?? "",
        ]
            + figures.map { $0 ?? "" }
            + [ranges.prefix(3).joined(separator: " ") + (ranges.count > 3 ? " …" : "")]
    }
}
