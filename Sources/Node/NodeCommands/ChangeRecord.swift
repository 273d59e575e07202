// Writes the lines of the log that say who has changed a setting, a user or a role.
//
//     Changed by admin at 10.0.0.7:51234 on all nodes: ACL SETUSER app resetpass >(redacted)

internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusProtocol
internal import ApusServer
internal import ApusSystem

/// A command that has changed something. It holds no secret.
struct ChangeRecord: Sendable {
    private static let (wordLimit, wordByteLimit) = (100, 500)
    private static let placeholder = Array("(redacted)".utf8)

    private let title: String
    private let words: [[UInt8]]

    init(settings pairs: [(name: [UInt8], value: [UInt8])]) {
        title = "CONFIG SET"
        words = pairs.flatMap { name, value in
            let isSecret = Directive.named(name.text.lowercased())?.traits.contains(.sensitive) != false
            return [name, isSecret ? Self.placeholder : value]
        }
    }

    /// - Parameter words: names and rules. A rule with a password or with its hash keeps only its sign.
    init(acl subcommand: String, _ words: [[UInt8]]) {
        title = "ACL \(subcommand)"
        self.words = words.map { $0.first.map("><#!".utf8.contains) == true ? [$0[0]] + Self.placeholder : $0 }
    }

    /// Returns nil for a change of libraries, which are data.
    init?(_ change: SharedChange) {
        switch change {
        case .settings(let pairs): self.init(settings: pairs)
        case .user(let name, let rules): self.init(acl: "SETUSER", [name] + rules)
        case .userDeletion(let names): self.init(acl: "DELUSER", names)
        case .role(let name, let rules): self.init(acl: "SETROLE", [name] + rules)
        case .roleDeletion(let names): self.init(acl: "DELROLE", names)
        case .library, .libraryDeletion, .libraries: return nil
        }
    }

    func line(by call: Call, isShared: Bool) -> String {
        let author = "\(Self.shown(call.session.user?.name ?? [])) at \(call.session.address)"
        let rest = words.count > Self.wordLimit ? ["and \(words.count - Self.wordLimit) more words"] : []
        return "Changed by \(author) on \(isShared ? "all nodes" : "this node"): "
            + ([title] + words.prefix(Self.wordLimit).map(Self.shown) + rest).joined(separator: " ")
    }

    /// Logs a change of this node.
    func write(by call: Call) { call.node.log.notice(line(by: call, isShared: false)) }

    /// Quotes and escapes keep a word from passing for several, for another line, or for a command to a terminal.
    static func shown(_ word: [UInt8]) -> String {
        let text = quoted(Array(word.prefix(wordByteLimit)))
        let isPlain = !word.isEmpty && text.count == word.count + 2 && !word.contains(UInt8(ascii: " "))
        return word.count > wordByteLimit ? text.text + "..." : isPlain ? word.text : text.text
    }
}
