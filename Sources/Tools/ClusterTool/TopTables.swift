// The tables that `top` shows before and after the status.

internal import ApusAdmin
internal import ApusLink

extension ClusterLatency {
    var lines: [String] {
        let gap = unknownNodes == 0 ? [] : ["The latency of \(counted(unknownNodes, "node")) is unknown."]
        guard all != nil else {
            return (gap.isEmpty ? ["No client has sent a request in the last 10 seconds."] : gap) + [""]
        }
        func cells(_ row: Row, prefix: String) -> [String] {
            let times = [row.p50Microseconds, row.p99Microseconds] + Self.partNames.map { row.parts[$0] ?? 0 }
            return [prefix + row.name, "\(row.requests)"] + times.map(Figures.duration(microseconds:))
        }
        let header = ["LATENCY", "REQUESTS", "P50", "P99"] + Self.partNames.map { $0.uppercased() }
        let rows = clients.map { cells($0, prefix: "") } + shards.map { cells($0, prefix: "shard of ") }
        return Figures.table([header] + rows, numbers: 1...9) + gap + [""]
    }
}

extension Activity {
    var lines: [String] {
        func shown(_ name: [UInt8]) -> String { String(shownName(name).dropFirst().dropLast(name.count > 256 ? 0 : 1)) }
        func shown(_ name: String) -> String { shown(Array(name.utf8)) }
        let tables: [[[String]]] = [
            [["KEY", "OPS/S", "DB", "NODE"]]
                + keys.map { [shown($0.name.bytes ?? []), "\($0.perSecond)", "\($0.database)", $0.node] },
            [["COMMAND", "OPS/S", "µS/CALL"]]
                + commands.map { [$0.name, "\($0.perSecond)", "\($0.microsecondsPerCall)"] },
            [["CLIENT", "OPS/S", "ID", "NAME", "USER", "LAST", "NODE"]]
                + clients.map {
                    [
                        $0.address, "\($0.perSecond)", "\($0.id)", shown($0.name), shown($0.user), $0.lastCommand,
                        $0.node,
                    ]
                },
            [["HOST", "CONNECTIONS", "MEMORY", "NAME", "USER"]]
                + connections.map {
                    [$0.host, "\($0.count)", byteText($0.memoryBytes), shown($0.name), shown($0.user)]
                },
        ]
        return tables.filter { $0.count > 1 }.flatMap { [""] + Figures.table($0, numbers: 1...2) }
            + gaps.prefix(1).flatMap { ["", "The rankings are incomplete. \($0)"] }
    }
}
