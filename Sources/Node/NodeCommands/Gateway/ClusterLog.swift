// SLOWLOG and COMMANDLOG for a whole cluster.
//
// An entry of a share begins with its time in microseconds, and the number of the command of which it is a part, or −1.
// That time is its id in the merged log, where ids grow as on one server, and are the same on each gateway.

internal import ApusCommands
internal import ApusEngine
internal import ApusLink
internal import ApusProtocol
internal import ApusServer

enum ClusterLog {
    static func writeShare(of kind: CommandLog.Kind, limit: Int, _ call: Call) {
        call.askWorkers {
            $0.executor.logger.commandLog(kind).filter { $0.role != .copy }
        } _: { entries, reply in
            let newest = entries.joined().sorted { $0.number > $1.number }.prefix(limit)
            reply.array(newest.count)
            for entry in newest {
                reply.array(entry.details.isEmpty ? 6 : 7)
                reply.integer(entry.unixMicroseconds)
                if case .part(let number) = entry.role { reply.integer(Int(number)) } else { reply.integer(-1) }
                CommandLogCommands.writeCommand(of: entry, to: reply)
            }
        }
    }

    /// Returns the entries, the newest first. Of the parts of a command, the slowest or largest one stays.
    static func merged(_ shares: Shares) -> [Reply] {
        var (entries, parts): ([Reply], [String: Reply]) = ([], [:])
        for entry in shares.all.flatMap({ $0.elements.reversed() }) {
            guard entry[1].number >= 0 else {
                entries.append(entry)
                continue
            }
            let command = "\(entry[4].text) \(entry[1].number)"
            if entry[2].number >= parts[command]?[2].number ?? 0 { parts[command] = entry }
        }
        var id = 0
        return (entries + parts.values).sorted { $0[0].number < $1[0].number }.map { entry in
            id = max(id &+ 1, entry[0].number)
            return .array([.integer(id), .integer(entry[0].number / 1_000_000)] + entry.elements.dropFirst(2))
        }.reversed()
    }
}
