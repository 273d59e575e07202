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
        let status = ClusterStatus(try Examiner(options.cluster(at: address)).glance())
        terminal.show(lines: status.lines)
        try terminal.show(json: status)
        guard status.state == "ok" else { throw ExitCode(2) }
    }
}

struct Top: ClusterCommand {
    static let configuration = CommandConfiguration(abstract: "Shows the status again and again.")

    @Argument(help: "Any node of the cluster, as with --node.") var address: Endpoint?
    @Option(help: .init("The time between two pictures.", valueName: "seconds")) var interval = 1.0
    @Option(help: .init("End after this many pictures.", valueName: "n")) var count: Int?
    @OptionGroup(title: "Connection options") var options: CommonOptions

    func validate() throws {
        guard (0.05...3600).contains(interval) else { throw ValidationError("--interval must be from 0.05 to 3600.") }
        guard count ?? 1 > 0 else { throw ValidationError("--count must be at least 1.") }
    }

    func run(_ terminal: Terminal) throws {
        let examiner = Examiner(try options.cluster(at: address))
        for turn in 0..<(count ?? .max) {
            if turn > 0 { usleep(UInt32(interval * 1e6)) }
            do {
                let status = ClusterStatus(try examiner.glance())
                terminal.show(screen: status.lines)
                try terminal.show(json: status)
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
    }

    @Argument(help: "Any node of the cluster, as with --node.") var address: Endpoint?
    @Flag(help: "Close open slots, give uncovered slots an owner, and let members meet.") var fix = false
    @OptionGroup var consent: Consent
    @OptionGroup(title: "Connection options") var options: CommonOptions

    func run(_ terminal: Terminal) throws {
        let cluster = try options.cluster(at: address)
        let change = fix ? try cluster.repairing() : nil
        if let change, !change.plan.isEmpty, try consent.ask(plan: change.plan, terminal) { try change.run(terminal) }
        let findings = try Examiner(cluster).check()
        terminal.show(
            lines: findings.isEmpty
                ? ["No problem was found."] : findings.flatMap { ["\($0.severity): \($0.text)", "    \($0.remedy)"] }
        )
        try terminal.show(json: Outcome(plan: change?.plan ?? [], findings: findings))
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
        return [summary + unknown, ""] + table + (findings.isEmpty ? [] : [""] + errors + [hint])
    }
}

extension ClusterStatus.Node {
    /// - Parameter shard: nil for a replica.
    fileprivate func cells(slots shard: ClusterStatus.Shard?) -> [String] {
        let ranges = (shard?.slots ?? []).map { $0[0] == $0[1] ? "\($0[0])" : "\($0[0])-\($0[1])" }
        let figures = [
            "\(keys)", byteText(memoryBytes), "\(commandsPerSecond)", "\(clients)",
            lagBytes.map(byteText) ?? "",
        ]
        return [
            (shard == nil ? "  " : "") + address, String(id.prefix(8)), role, zone, health,
            shard.map { "\($0.slotCount)" } ?? "",
        ]
            + figures.map { health == "down" ? "" : $0 }
            + [ranges.prefix(3).joined(separator: " ") + (ranges.count > 3 ? " …" : "")]
    }
}
