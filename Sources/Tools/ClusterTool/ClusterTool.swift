// `apus cluster` and `apus archive`: the command line of the tools in `Admin` and `Extraction`.

internal import ApusAdmin
internal import ApusConfiguration
internal import ApusProtocol
internal import ApusSystem
internal import ArgumentParser
internal import Glibc

package enum ClusterTool {
    /// Runs the tool and exits. `arguments` are the words after `cluster`.
    package static func run(_ arguments: [String]) -> Never { run(Root.self, withLongOptions(arguments)) }

    package static func runArchive(_ arguments: [String]) -> Never { run(ArchiveRoot.self, arguments) }

    package static func runInit(_ arguments: [String]) -> Never { run(Init.self, arguments) }

    package static func runCert(_ arguments: [String]) -> Never { run(Cert.self, arguments) }

    package static func checkBackup(_ arguments: [String]) -> Never { run(CheckBackup.self, arguments) }

    private static func run(_ root: (some ParsableCommand).Type, _ arguments: [String]) -> Never {
        do {
            var command = try root.parseAsRoot(arguments)
            try command.run()
            exit(0)
        } catch {
            guard root.exitCode(for: error) == .validationFailure else { root.exit(withError: error) }
            let full = suggestion(for: arguments.first, of: root.configuration) ?? root.fullMessage(for: error)
            let message = hidingPasswords(of: arguments, in: full).pieces(around: "  See '")
                .joined(separator: "  See '\(root.configuration._superCommandName ?? "apus") ")
            try? Array("\(message)\n".utf8).withBytes { try Files.write($0, to: STDERR_FILENO) }
            exit(ExitCode.validationFailure.rawValue)
        }
    }

    /// Returns nil unless the word is a misspelt subcommand.
    private static func suggestion(for word: String?, of root: CommandConfiguration) -> String? {
        guard let word, let nearest = SavedText.nearest(to: word, among: root.subcommands.map { $0._commandName })
        else { return nil }
        return "Error: '\(word)' is no command. Did you mean 'apus \(root.commandName ?? "") \(nearest)'?"
    }

    /// The parser quotes the words that it does not expect, such as a URL or `-aPASSWORD`.
    private static func hidingPasswords(of arguments: [String], in message: String) -> String {
        let values = arguments.map { $0.hasPrefix("--") ? $0.drop { $0 != "=" }.dropFirst() : $0[...] }
        let secrets = values.filter {
            $0.contains("@") || $0.contains("/") && $0.contains(":") || $0.hasPrefix("-a") && $0 != "-a"
        }
        return secrets.reduce(message) { message, secret in
            message.pieces(around: "'\(secret)'").joined(separator: "'…'")
        }
    }

    /// Spells out -a and -u of redis-cli. As short options, they would also be found within words such as `-@all`.
    private static func withLongOptions(_ arguments: [String]) -> [String] {
        var words: [String] = []
        for (index, word) in arguments.enumerated() {
            let isValue = words.last == "--pass"
            guard isValue || word != "--" else { return words + arguments[index...] }
            words.append(isValue ? word : ["-a": "--pass", "-u": "--node"][word] ?? word)
        }
        return words
    }

    private struct Root: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "cluster",
            _superCommandName: "apus",
            abstract: "Forms, watches, changes and copies a cluster of Apus, Redis or Valkey.",
            discussion: """
                A command that changes the cluster shows its plan and asks first. If it is interrupted, run it again.

                Exit codes: 0 done; 1 failed or declined; 2 and 3 the check has found errors, or only warnings; 64 wrong usage.
                """,
            groupedSubcommands: [
                CommandGroup(name: "Watching", subcommands: [Status.self, Top.self, Check.self]),
                CommandGroup(
                    name: "Changing",
                    subcommands: [
                        Create.self, Add.self, Remove.self, Rebalance.self, Move.self, Failover.self, Recover.self,
                        Delete.self, Call.self, Send.self,
                    ]
                ),
                CommandGroup(name: "Copying", subcommands: [Backup.self, Restore.self, Import.self]),
                CommandGroup(
                    name: "Second region",
                    subcommands: [Compare.self, Switch.self, Promote.self, BecomeStandby.self]
                ),
            ]
        )
    }
}

/// A subcommand. A failure becomes one sentence on the standard error, and the exit code 1.
protocol ToolCommand: ParsableCommand {
    var isJSON: Bool { get }
    func run(_ terminal: Terminal) throws
}

protocol ClusterCommand: ToolCommand {
    var options: CommonOptions { get }
}

extension ClusterCommand {
    var isJSON: Bool { options.json }
}

extension ToolCommand {
    func run() throws {
        let terminal = Terminal(isJSON: isJSON)
        do { try run(terminal) } catch let error where !(error is ExitCode || error is ValidationError) {
            let advice = if case .unfinished(let text) = terminal.aftermath { " " + text } else { "" }
            terminal.show(failure: "\(error)\(advice)")
            throw ExitCode.failure
        }
    }
}
