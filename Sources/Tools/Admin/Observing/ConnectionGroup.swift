// Sums the lines of CLIENT LIST by the program that has opened the connections.

internal import ApusLink

/// The fields of one line of CLIENT LIST.
struct ClientLine: Sendable {
    private let fields: [Substring: Substring]

    /// Leaves out remote sessions, replicas, primaries and moving slots, which repeat the commands of others.
    static func applications(in reply: Reply) -> [ClientLine] {
        reply.text.split(separator: "\n").map { ClientLine(fields: pairs(in: $0, separatedBy: " ")) }
            .filter { $0.fields["flags"]?.contains(where: "gSMi".contains) == false }
    }

    static func pairs(in text: Substring, separatedBy separator: Character) -> [Substring: Substring] {
        Dictionary(
            text.split(separator: separator).map { ($0.prefix { $0 != "=" }, $0.drop { $0 != "=" }.dropFirst()) }
        ) { $1 }
    }

    subscript(name: Substring) -> String { String(fields[name] ?? "") }

    /// The bound keeps sums from overflowing.
    func number(_ name: Substring) -> Int { min(max(Int(self[name]) ?? 0, 0), 1 << 52) }

    /// The address without its port and its brackets.
    var host: String {
        self["addr"].split(separator: ":", omittingEmptySubsequences: false).dropLast().joined(separator: ":").filter {
            !"[]".contains($0)
        }
    }
}

/// The connections that have one address, name and user.
package struct ConnectionGroup: Encodable, Sendable {
    package let host: String
    package let name: String
    package let user: String
    package let count: Int
    /// Those that have been silent for a minute.
    package let idleCount: Int
    package let memoryBytes: Int

    /// The group with the most connections comes first.
    static func all(of lines: [ClientLine]) -> [ConnectionGroup] {
        Dictionary(grouping: lines) { [$0.host, $0["name"], $0["user"]] }.map { key, lines in
            ConnectionGroup(
                host: key[0],
                name: key[1],
                user: key[2],
                count: lines.count,
                idleCount: lines.count { $0.number("idle") >= 60 },
                memoryBytes: lines.reduce(0) { min($0 + $1.number("tot-mem"), 1 << 52) }
            )
        }.sorted { ($0.count, $0.memoryBytes, $1.host) > ($1.count, $1.memoryBytes, $0.host) }
    }
}
