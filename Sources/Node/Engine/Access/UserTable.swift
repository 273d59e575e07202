// All users and roles of a node.

public import ApusConfiguration
internal import Synchronization

/// The table always contains the default user, and each role that a user holds. A change that fails leaves it as it was.
public struct UserTable: Sendable {
    private static let lastVersion = Atomic<Int>(0)

    /// Changes with each change of a user or role, also if a new table replaces this one.
    package private(set) var version = 0
    public private(set) var defaultUser: User { didSet { noteChange() } }
    private var others: [[UInt8]: User] = [:] { didSet { noteChange() } }
    private var roles: [[UInt8]: AccessRole] = [:] { didSet { noteChange() } }
    private var lastNumber = 0

    public init(_ context: RuleContext) { defaultUser = .standard(context) }

    public subscript(name: [UInt8]) -> User? { name == User.defaultName ? defaultUser : others[name] }

    /// Sorted by name.
    public var all: [User] { (others.values + [defaultUser]).sorted { $0.name.lexicographicallyPrecedes($1.name) } }

    /// Applies rules to a user, and creates it if necessary.
    ///
    /// - Parameter createsRoles: whether a missing role is created without rights, instead of being an error.
    public mutating func change(_ name: [UInt8], by rules: [Rule], _ context: RuleContext, createsRoles: Bool = false)
        throws(Refusal)
    {
        guard !name.isEmpty, name.isOneWord else { throw Refusal("Usernames can't contain spaces or null characters") }
        do {
            let user = try (self[name] ?? User(name: name, context)).applying(rules, context) {
                createsRoles || roles[$0] != nil
            }
            store(user, context)
        } catch {
            throw error.refusal(of: "ACL SETUSER")
        }
    }

    /// - Returns: whether a user was removed.
    public mutating func remove(_ name: [UInt8]) -> Bool { others.removeValue(forKey: name) != nil }

    /// Applies a new value of `requirepass`.
    public mutating func require(_ password: [UInt8]) { defaultUser.require(password) }

    private mutating func noteChange() { version = Self.lastVersion.add(1, ordering: .relaxed).newValue }

    private mutating func store(_ user: User, _ context: RuleContext) {
        var user = user
        for name in user.roleNames where roles[name] == nil { roles[name] = AccessRole(name: name, context) }
        user.adopt(roles)
        guard user.name != User.defaultName else { return defaultUser = user }
        lastNumber += 1
        user.number = others[user.name]?.number ?? lastNumber
        others[user.name] = user
    }

    // MARK: Roles

    public subscript(role name: [UInt8]) -> AccessRole? { roles[name] }

    /// Sorted by name.
    public var allRoles: [AccessRole] { roles.values.sorted { $0.name.lexicographicallyPrecedes($1.name) } }

    /// Sorted by name.
    public func holders(of role: [UInt8]) -> [User] {
        (others.values.filter { $0.roleNames.contains(role) }
            + (defaultUser.roleNames.contains(role) ? [defaultUser] : []))
            .sorted { $0.name.lexicographicallyPrecedes($1.name) }
    }

    /// Applies rules to a role, and creates it if necessary.
    ///
    /// - Parameter resets: whether the role first loses all its rights.
    public mutating func change(role name: [UInt8], by rules: [Rule], _ context: RuleContext, resets: Bool = false)
        throws(Refusal)
    {
        let former = (resets ? nil : roles[name]) ?? AccessRole(name: name, context)
        do { roles[name] = try former.applying(rules, context) } catch { throw error.refusal(of: "ACL SETROLE") }
        for user in holders(of: name) { store(user, context) }
    }

    /// Returns the number of removed roles. Throws if a user holds one of them.
    public mutating func remove(roles names: [[UInt8]]) throws(Refusal) -> Int {
        if let held = names.first(where: { roles[$0] != nil && !holders(of: $0).isEmpty }) {
            throw Refusal("Role '\(held.shown)' is assigned to one or more users")
        }
        return names.count { roles.removeValue(forKey: $0) != nil }
    }

    // MARK: The configuration

    /// Adds the users and roles of the configuration's lines.
    ///
    /// - Parameter otherRoles: the roles that a user may hold although no line declares them.
    public mutating func loadDeclarations(_ context: RuleContext, otherRoles: Set<[UInt8]> = []) throws(Refusal) {
        adopt(try Declarations(context, otherRoles: otherRoles), context)
    }

    /// Returns the texts after `user` for CONFIG REWRITE. The default user is left out if `requirepass` describes it,
    /// unless an included file declares it.
    public func declarations(_ context: RuleContext) -> [[UInt8]] {
        let standard = context.configuration.includesDefaultUser ? nil : User.standard(context).declaration
        return all.map(\.declaration).filter { $0 != standard }.map(Self.quotedLine)
    }

    /// The texts after `role` for CONFIG REWRITE.
    public var roleDeclarations: [[UInt8]] { allRoles.map { Self.quotedLine([$0.name] + $0.rules) } }

    private static func quotedLine(_ words: [Rule]) -> [UInt8] {
        words.map { splitArguments($0) == [$0] ? $0 : quoted($0) }.line
    }

    private mutating func adopt(_ declared: Declarations, _ context: RuleContext) {
        roles = declared.roles
        for user in others.merging(declared.users, uniquingKeysWith: { $1 }).values { store(user, context) }
    }

    // MARK: The ACL file

    /// Those of ACL LIST and of the file. The roles come first.
    public var lines: [[UInt8]] {
        let roleLines: [[UInt8]] = allRoles.map { ([Rule(word: "role"), $0.name] + $0.rules).line }
        return roleLines + all.map { $0.line }
    }

    public var file: [UInt8] { lines.flatMap { $0 + [UInt8(ascii: "\n")] } }

    /// The SHA-256 of `file`, in hexadecimal digits.
    public var digest: [UInt8] { PasswordHash(of: file).digits }

    /// Replaces all users and roles by those in `file`.
    ///
    /// - Parameter isKept: whether a user stays, with its connections, even if the file lacks it.
    public mutating func load(
        _ file: [UInt8],
        _ context: RuleContext,
        otherRoles: Set<[UInt8]> = [],
        keeping isKept: ([UInt8]) -> Bool = { _ in false }
    ) throws(Refusal) {
        let declared = try Declarations(file: file, context, otherRoles: otherRoles)
        // A user that stays keeps its number, and so its connections. Redis 7.0 closes them.
        others = others.filter { isKept($0.key) || !context.followsRedis70 && declared.users[$0.key] != nil }
        defaultUser = .standard(context)
        adopt(declared, context)
    }
}
