// Writes the commands of advice, so that the operator can paste them into a shell.

/// How the operator has named the cluster and logged in. It never holds a password.
package struct Invocation: Sendable {
    private let node: NodeAddress
    private let scheme: String
    private let options: [String]

    /// - Parameter scheme: the beginning of a URL, if only that turns TLS on.
    package init(node: NodeAddress, scheme: String = "", options: [String] = []) {
        (self.node, self.scheme, self.options) = (node, scheme, options)
    }

    /// Adds the options to each call of `apus cluster` between backticks, and `--node` unless it has one.
    package func completing(_ text: String) -> String {
        let start = "`apus cluster "
        let pieces = text.pieces(around: start)
        return ([String(pieces[0])] + pieces.dropFirst().map(completing(call:))).joined(separator: start)
    }

    private func completing(call: Substring) -> String {
        func firstWord(_ text: Substring) -> Substring { text.prefix { $0 != " " && $0 != "`" } }
        let (name, flag) = (firstWord(call), " --node ")
        var (address, rest) = (shellWord(node), call[name.endIndex...])
        // The other subcommands need arguments, so the text only mentions them.
        guard rest.first == " " || ["check", "recover", "standby"].contains(name) else { return String(call) }
        if rest.hasPrefix(flag) {
            let own = firstWord(rest.dropFirst(flag.count))
            (address, rest) = (String(own), rest[own.endIndex...])
        }
        var options = options
        if name == "import" {
            // Advice copies only within the cluster, so the source needs the same login.
            options += options.filter { $0 != "--tls" }.map { $0.hasPrefix("--") ? "--source" + $0.dropFirst() : $0 }
        }
        return "\(name)\(flag)\(scheme)\(address)\(options.map { " " + shellWord($0) }.joined())\(rest)"
    }
}

/// Stands for a value that the advice cannot show. The shell refuses the command while the variable is not set.
struct ShellVariable: CustomStringConvertible {
    let description: String

    init(_ name: String, after prefix: String = "") { description = "\"\(prefix)${\(name):?}\"" }
}

/// A call of `apus cluster`, which `Invocation` completes.
func toolCall(_ words: any CustomStringConvertible..., sending command: [any CustomStringConvertible] = []) -> String {
    let separator = command.contains { $0.description.hasPrefix("-") } ? ["--"] : []
    return "`apus cluster \((words.map(shellWord) + separator + command.map(shellWord)).joined(separator: " "))`"
}

/// A call that changes a setting on all nodes, so that they stay alike.
func settingCall(_ name: String, _ value: any CustomStringConvertible) -> String {
    toolCall("call", sending: ["CONFIG", "SET", name, value])
}

extension NodeAddress {
    /// A call that sends a command to this node only.
    func clientCall(_ words: any CustomStringConvertible...) -> String {
        toolCall("send", "--node", self, sending: words)
    }
}

package func shellWord(_ value: any CustomStringConvertible) -> String {
    let word = value.description
    let isPlain = word.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_.:/+@".contains($0)) }
    if value is ShellVariable || isPlain && !word.isEmpty { return word }
    let inside = word.unicodeScalars.map { scalar -> String in
        switch scalar {
        case "'": #"'\''"#
        // A backtick would end the command in the remedy, and the terminal shows no control character.
        case "`", "\0"..<" ", "\u{7F}": #"'$'\x\#(String(scalar.value, radix: 16))''"#
        default: String(scalar)
        }
    }
    return "'\(inside.joined())'"
}
