// All users of a node, and how they are read from `user` lines and from the ACL file.

public import ApusConfiguration
internal import Synchronization

/// The table always contains the default user. If `change` or `load` fails, the table stays as it was.
public struct UserTable: Sendable {
    private static let lastVersion = Atomic<Int>(0)

    /// Changes with each change of a user, also if a new table replaces this one.
    package private(set) var version = 0
    public private(set) var defaultUser: User { didSet { noteChange() } }
    private var others: [[UInt8]: User] = [:] { didSet { noteChange() } }
    private var lastNumber = 0

    public init(_ context: RuleContext) { defaultUser = .standard(context) }

    public subscript(name: [UInt8]) -> User? { name == User.defaultName ? defaultUser : others[name] }

    /// Sorted by name.
    public var all: [User] { (others.values + [defaultUser]).sorted { $0.name.lexicographicallyPrecedes($1.name) } }

    /// Applies rules to a user, and creates it if necessary.
    public mutating func change(_ name: [UInt8], by rules: [Rule], _ context: RuleContext) throws(Refusal) {
        guard !name.isEmpty, name.isOneWord else { throw Refusal("Usernames can't contain spaces or null characters") }
        do {
            store(try (self[name] ?? User(name: name, context)).applying(rules, context))
        } catch {
            throw Refusal((error.rule.map { "Error in ACL SETUSER modifier '\($0.shown)': " } ?? "") + error.reason)
        }
    }

    /// - Returns: whether a user was removed.
    public mutating func remove(_ name: [UInt8]) -> Bool { others.removeValue(forKey: name) != nil }

    /// Applies a new value of `requirepass`.
    public mutating func require(_ password: [UInt8]) { defaultUser.require(password) }

    private mutating func noteChange() { version = Self.lastVersion.add(1, ordering: .relaxed).newValue }

    private mutating func store(_ user: User) {
        guard user.name != User.defaultName else { return defaultUser = user }
        var user = user
        lastNumber += 1
        user.number = others[user.name]?.number ?? lastNumber
        others[user.name] = user
    }

    // MARK: The configuration

    /// Adds the users of the configuration's `user` lines.
    public mutating func loadDeclarations(_ context: RuleContext) throws(Refusal) {
        for words in context.configuration.users {
            do {
                store(try Self.user(declaredBy: words, context))
            } catch {
                throw Refusal("Error in user declaration '\((error.rule ?? words[0]).shown)': \(error.reason)")
            }
        }
    }

    /// Returns the texts after `user` for CONFIG REWRITE. The default user is left out if `requirepass` describes it,
    /// unless an included file declares it.
    public func declarations(_ context: RuleContext) -> [[UInt8]] {
        let standard = context.configuration.includesDefaultUser ? nil : User.standard(context).declaration
        return all.map(\.declaration).filter { $0 != standard }
            .map { words in words.map { splitArguments($0) == [$0] ? $0 : quoted($0) }.line }
    }

    private static func user(declaredBy words: [Rule], _ context: RuleContext) throws(User.InvalidRules) -> User {
        guard let name = words.first, !name.isEmpty, name.isOneWord else {
            throw User.InvalidRules(rule: nil, reason: "Spaces not allowed in ACL usernames")
        }
        return try User(name: name, context).applying(Array(words.dropFirst()), context)
    }

    // MARK: The ACL file

    public var file: [UInt8] { all.flatMap { $0.line + [UInt8(ascii: "\n")] } }

    /// Replaces all users by those in `file`.
    ///
    /// - Parameter isKept: whether a user stays, with its connections, even if the file lacks it.
    public mutating func load(
        _ file: [UInt8],
        _ context: RuleContext,
        keeping isKept: ([UInt8]) -> Bool = { _ in false }
    ) throws(Refusal) {
        let users = try Self.users(in: file, context)
        // A user that stays keeps its number, and so its connections. Redis 7.0 closes them.
        others = others.filter { isKept($0.key) || !context.followsRedis70 && users[$0.key] != nil }
        defaultUser = .standard(context)
        for user in users.values { store(user) }
    }

    private static func users(in file: [UInt8], _ context: RuleContext) throws(Refusal) -> [[UInt8]: User] {
        var (users, errors) = ([[UInt8]: User](), "")
        for (line, number) in zip(SavedText.lines(of: file, hasQuotes: false), 1...) {
            let words = line.split { $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: "\t") }.map { Rule($0) }
            guard let first = words.first, !SavedText.isComment(line) else { continue }
            let place = "\(context.configuration.usersFile):\(number)"
            var hint: String { SavedText.likelyCauseOfRefusal(line).map { "Hint: \($0) " } ?? "" }
            if first != Rule(word: "user") || words.count < 2 {
                let culprit = first == Rule(word: "user") ? "" : " (\(first.mention(at: 1)))"
                errors += "\(place) should start with user keyword followed by the username\(culprit). \(hint)"
            } else if users[words[1]] != nil {
                errors += "WARNING: Duplicate user '\(words[1].shown)' found on line \(number). "
            } else {
                do { users[words[1]] = try user(declaredBy: Array(words.dropFirst()), context) } catch {
                    let culprit = error.rule.map { rule in
                        let position = words.dropFirst(2).firstIndex { $0 == rule.words.first } ?? 1
                        return " (\(rule.mention(at: position + 1)))"
                    }
                    errors += "\(place): \(error.reason)\(culprit ?? ""). \(hint)"
                }
            }
        }
        guard errors.isEmpty else {
            throw Refusal(
                errors + "WARNING: ACL errors detected, no change to the previously active ACL rules was performed"
            )
        }
        return users
    }
}
