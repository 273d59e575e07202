// The commands that CLUSTER EVERYWHERE accepts, and the entries into which they turn.

internal import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
internal import ApusCoordination
internal import ApusEngine
internal import ApusPersistence
internal import ApusProtocol
internal import ApusServer
internal import ApusStorage
internal import Synchronization

enum SharedChange: Sendable {
    /// An error reply, with its code.
    struct Invalid: Error {
        let text: String

        init(text: String) { self.text = text }
        init(_ reason: String) { text = "ERR " + reason }
    }

    case settings([SharedEntry].Pairs)
    case user([UInt8], rules: [Rule])
    case userDeletion([[UInt8]])
    case role([UInt8], rules: [Rule])
    case roleDeletion([[UInt8]])
    /// The name is empty until `compiled(by:)` has found it.
    case library(name: String, source: [UInt8], replaces: Bool)
    case libraryDeletion([UInt8])
    /// FUNCTION FLUSH or RESTORE on the gateway. Each of the changes is a `library`.
    case libraries([SharedChange], removesOthers: Bool)

    static let usage =
        "CLUSTER EVERYWHERE takes CONFIG SET, ACL SETUSER, ACL DELUSER, ACL SETROLE, ACL DELROLE, FUNCTION LOAD or FUNCTION DELETE"
    static let commandNames = [
        "config|set", "acl|setuser", "acl|deluser", "acl|setrole", "acl|delrole", "function|load", "function|delete",
    ]

    /// - Parameter command: one of `commandNames`, or FUNCTION FLUSH or RESTORE. Its arity allows `arguments`.
    init(_ command: Command, _ arguments: Arguments, _ executor: Executor) throws(Invalid) {
        guard (2..<arguments.count).reduce(0, { $0 + arguments[$1].count }) <= SharedTable.changeByteLimit else {
            throw Invalid("A shared change may have at most \(SharedTable.changeByteLimit) bytes.")
        }
        let words = arguments.from(2).arrays
        switch command.name {
        case "config|set":
            guard words.count % 2 == 0 else { throw Invalid("syntax error") }
            self = .settings(stride(from: 0, to: words.count, by: 2).map { (words[$0], words[$0 + 1]) })
        case "acl|setuser": self = .user(words[0], rules: Array(words.dropFirst()))
        case "acl|deluser": self = .userDeletion(words)
        case "acl|setrole": self = .role(words[0], rules: Array(words.dropFirst()))
        case "acl|delrole": self = .roleDeletion(words)
        case "function|load":
            if let option = words.dropLast().first(where: { $0.text.lowercased() != "replace" }) {
                throw Invalid("Unknown option given: \(option.text)")
            }
            self = .library(name: "", source: words[words.count - 1], replaces: words.count > 1)
        case "function|flush":
            guard words.allSatisfy({ ["sync", "async"].contains($0.text.lowercased()) }) else {
                throw Invalid("FUNCTION FLUSH only supports SYNC|ASYNC option")
            }
            self = .libraries([], removesOthers: true)
        case "function|restore": self = try Self.restoring(words, executor)
        default: self = .libraryDeletion(words[0])
        }
    }

    private static func restoring(_ words: [[UInt8]], _ executor: Executor) throws(Invalid) -> SharedChange {
        let policy = words.count > 1 ? words[1].text.lowercased() : "append"
        guard ["append", "replace", "flush"].contains(policy) else {
            throw Invalid("Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.")
        }
        guard let sources = try? words[0].withBytes({ try DumpPayload.decodeLibraries($0, executor.payloadRules) })
        else {
            throw Invalid("DUMP payload version or checksum are wrong")
        }
        return .libraries(
            sources.map { .library(name: "", source: $0, replaces: policy != "append") },
            removesOthers: policy == "flush"
        )
    }

    /// Checks the source of a library. Thread: a worker's, between commands.
    func compiled(by executor: Executor) throws(Invalid) -> SharedChange {
        if case .libraries(let changes, let removesOthers) = self {
            return .libraries(
                try changes.map { change throws(Invalid) in try change.compiled(by: executor) },
                removesOthers: removesOthers
            )
        }
        guard case .library(_, let source, let replaces) = self else { return self }
        switch executor.libraries.checkLibrary(source) {
        case .valid(let name): return .library(name: name, source: source, replaces: replaces)
        case .invalid(let text): throw Invalid(text: text)
        }
    }

    /// Makes the checks of the inner command, and returns the new values. Thread: the cluster's, so that each change
    /// builds on the one before it, even if that is not applied yet.
    func values(after table: SharedTable, on node: Node) throws(Invalid) -> [SharedKey: [UInt8]?] {
        func hasLibrary(_ key: SharedKey) -> Bool {
            (table[key].map(\.value) ?? node.core.scripts.source(ofLibrary: key.text)) != nil
        }
        switch self {
        case .settings(let pairs):
            do throws(ChangeError) { return try Self.values(of: pairs, on: node) } catch {
                throw Invalid(error.text.text)
            }
        case .user(let name, let rules):
            let key = SharedKey(.user, name)
            let user = try Self.trying(after: table[key], on: node) { (users, context) throws(Refusal) in
                try users.change(name, by: rules, context)
            }[name]
            if user?.roleNames.isEmpty == false { try Self.requireRoles(on: node) }
            node.warnOfPasswords(in: rules)
            return [key: user.map { Array($0.declaration.dropFirst()).line }]
        case .role(let name, let rules):
            try Self.requireRoles(on: node)
            let key = SharedKey(.role, name)
            let users = try Self.trying(after: table[key], on: node) { (users, context) throws(Refusal) in
                try users.change(role: name, by: rules, context)
            }
            return [key: users[role: name]?.rules.line]
        case .roleDeletion(let names):
            try Self.requireRoles(on: node)
            _ = try Self.trying(after: nil, on: node) { (users, _) throws(Refusal) in _ = try users.remove(roles: names)
            }
            return Dictionary(names.map { (SharedKey(.role, $0), nil) }) { first, _ in first }
        case .userDeletion(let names):
            guard !names.contains(User.defaultName) else { throw Invalid("The 'default' user cannot be removed") }
            // A user that is unknown here may exist on other nodes.
            return Dictionary(names.map { (SharedKey(.user, $0), nil) }) { first, _ in first }
        case .library(let name, let source, let replaces):
            let key = SharedKey(.library, Array(name.utf8))
            guard replaces || !hasLibrary(key) else { throw Invalid("Library '\(name)' already exists") }
            return [key: source]
        case .libraryDeletion(let name):
            let key = SharedKey(.library, name)
            guard hasLibrary(key) else { throw Invalid("Library not found") }
            return [key: nil]
        case .libraries(let changes, let removesOthers):
            let known =
                node.core.scripts.libraryNames.map { SharedKey(.library, Array($0.utf8)) } + table.entries.map(\.key)
            var values: [SharedKey: [UInt8]?] = [:]
            for key in known where removesOthers && key.kind == .library && hasLibrary(key) { values[key] = .some(nil) }
            // Unlike FUNCTION LOAD, FUNCTION RESTORE does not quote the name.
            for case .library(let name, _, false) in changes where hasLibrary(SharedKey(.library, Array(name.utf8))) {
                throw Invalid("Library \(name) already exists")
            }
            for change in changes { values.merge(try change.values(after: table, on: node)) { $1 } }
            return values
        }
    }

    /// Returns a copy of the node's users, to which a shared entry and then `change` were applied.
    private static func trying(
        after entry: SharedEntry?,
        on node: Node,
        _ change: (inout UserTable, RuleContext) throws(Refusal) -> Void
    ) throws(Invalid) -> UserTable {
        let context = RuleContext(node.core.table, node.configuration.current)
        var users = node.users.withLock { $0 }
        do throws(Refusal) {
            try entry?.apply(to: &users, context)
            try change(&users, context)
        } catch {
            throw Invalid(error.reason)
        }
        return users
    }

    private static func requireRoles(on node: Node) throws(Invalid) {
        guard node.core.conditions.current.slotMap?.supports(.commandsOf13) == false else { return }
        throw Invalid("Shared roles need Apus 1.3 on all members.")
    }

    /// Returns the values as CONFIG GET shows them, because a given value may change only a part of a setting.
    private static func values(
        of pairs: [SharedEntry].Pairs,
        on node: Node
    ) throws(ChangeError) -> [SharedKey: [UInt8]?] {
        var names: [String] = []
        for (name, _) in pairs {
            guard let directive = Directive.named(name.text.lowercased()) else { throw .unknown(name: name) }
            if let reason = directive.obstacleToSharing { throw .refused(name: name, reason: reason) }
            names.append(directive.name)
        }
        var changed = node.configuration.current
        try changed.changeWithoutNode(pairs, crossSlotObstacle: node.crossSlotObstacle(after: changed))
        return Dictionary(names.map { (SharedKey(.setting, Array($0.utf8)), changed.value(of: $0)) }) { first, _ in
            first
        }
    }
}
