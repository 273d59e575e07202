// A problem of a cluster, with its remedy.

package import ApusCluster

package struct Finding: Sendable, Encodable {
    package let kind: FindingKind
    package let severity: FindingKind.Severity
    package let text: String
    /// Commands stand between backticks.
    package let remedy: String

    init(_ kind: FindingKind, _ text: String, remedy: String) {
        self.kind = kind
        severity = kind.severity
        self.text = text
        self.remedy = remedy
    }

    package var isError: Bool { severity == .error }
}

extension NodeAddress {
    /// A call of `apus cluster` for the cluster of this node, which can be pasted into a shell.
    func toolCall(_ subcommand: String, _ words: any CustomStringConvertible...) -> String {
        Self.commandLine(["apus", "cluster", subcommand, "--node", description] + words.map(\.description))
    }

    /// A command for this node only, which can be pasted into a shell.
    func clientCall(_ words: any CustomStringConvertible...) -> String {
        Self.commandLine(["redis-cli", "-h", host, "-p", "\(port)"] + words.map(\.description))
    }

    private static func commandLine(_ words: [String]) -> String {
        let quoted = words.map { word in
            let isPlain = word.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_.:/".contains($0)) }
            // A backtick would end the command in the remedy.
            let inside = word.map { $0 == "'" ? #"'\''"# : $0 == "`" ? #"'$'\x60''"# : String($0) }.joined()
            return isPlain && !word.isEmpty ? word : "'\(inside)'"
        }
        return "`\(quoted.joined(separator: " "))`"
    }
}

extension [Survey.Node] {
    /// The addresses as a list in a sentence. A long one is shortened.
    var names: String {
        prefix(5).map(\.address.description).joined(separator: ", ") + (count > 5 ? " and \(count - 5) more" : "")
    }
}
