// Generates docs/commands.md: each command with its syntax, by group.

internal import ApusCommands
internal import ApusNodeCommands
internal import Foundation

struct CommandReference {
    private let groups = Dictionary(grouping: CommandFamilies.commands, by: \.group.name)
        .sorted { $0.key < $1.key }

    var page: String {
        let head = """
            \(Markdown.notice)
            # Commands

            `COMMAND DOCS name` adds a command's complexity and history, and `COMMAND INFO name` its keys and ACL categories.
            [compatibility.md](compatibility.md) lists where Apus differs from Redis and Valkey. `<x>` is a value, `[x]` is optional,
            `<a | b>` is a choice, and `...` repeats.

            \(groups.map { Markdown.link(toHeading: $0.key) }.joined(separator: " · "))
            """
        let sections = groups.map { title, commands in
            let rows = commands.sorted { $0.name < $1.name }.flatMap(Self.rows)
            return "## \(title)\n\n" + Markdown.table(["command", "does"], rows)
        }
        return ([head] + sections).joined(separator: "\n\n") + "\n"
    }

    private static func rows(_ command: Command) -> [[String]] {
        guard !command.subcommands.isEmpty else { return [["`\(command.usage)`", description(command)]] }
        return command.subcommands.filter { $0.ownName != "help" }.sorted { $0.ownName < $1.ownName }.map {
            ["`\(command.name.uppercased()) \($0.usage)`", description($0)]
        }
    }

    private static func description(_ command: Command) -> String {
        let summary = command.summary.split(whereSeparator: \.isNewline).joined(separator: " ")
            .replacingOccurrences(of: "<", with: "&lt;")
        switch command.status {
        case .current: return summary
        case .system: return summary + " For servers and tests."
        case .deprecated(_, let replacement): return summary + " Deprecated: use \(replacement)."
        }
    }
}
