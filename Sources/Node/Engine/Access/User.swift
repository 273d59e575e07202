// A user: a name, passwords, and selectors. A call is allowed if one of the selectors allows its command and all its
// keys, channels and databases.

public import ApusCommands
internal import ApusConfiguration
public import ApusProtocol

public struct User: Sendable {
    public static let defaultName = Array("default".utf8)

    public let name: [UInt8]
    /// An ID that distinguishes this user from deleted users with the same name. It is 0 for the default user.
    var number = 0
    public private(set) var isEnabled = false
    public private(set) var acceptsAnyPassword = false
    private var passwords: [PasswordHash] = []
    /// `sanitize-payload` or `skip-sanitize-payload`. It is only shown, because each payload is checked completely.
    private var payloadFlag: String?
    /// The rules outside of parentheses, followed by the other selectors.
    public private(set) var ownSelectors: [Selector]
    /// Sorted.
    public private(set) var roleNames: [[UInt8]] = []
    /// The own selectors, followed by copies of those of the roles. `UserTable` keeps them current.
    private(set) var selectors: [Selector]

    /// Creates a disabled user without rights.
    init(name: [UInt8], _ context: RuleContext) {
        self.name = name
        selectors = [Selector(context)]
        ownSelectors = selectors
        payloadFlag = context.followsRedis70 ? nil : "sanitize-payload"
    }

    /// Creates a user that only has rights. Nil if the rules are invalid on this node.
    ///
    /// - Parameter rights: the line of `rightRules`.
    public init?(name: [UInt8], rights: Rule, _ context: RuleContext) {
        guard let user = try? User(name: name, context).applying(rights.words, context, hasRole: { _ in false }) else {
            return nil
        }
        self = user
    }

    /// The default user, unless rules define it. It has all rights, and the password of `requirepass`.
    static func standard(_ context: RuleContext) -> User {
        var user = User(name: defaultName, context)
        (user.isEnabled, user.selectors) = (true, [Selector(allowingAllOf: context.table)])
        user.ownSelectors = user.selectors
        user.require(context.configuration.requirePass)
        return user
    }

    // MARK: Checking

    /// If this is true for the default user, new connections need no AUTH.
    public var isOpen: Bool { isEnabled && acceptsAnyPassword }

    public var isRestricted: Bool { !selectors.contains(where: \.allowsEverything) }

    var mayUseAllKeys: Bool { selectors.contains(where: \.allowsAllKeys) }

    /// Whether `denial` is nil for all arguments and databases.
    func allowsAnyCall(of command: Command) -> Bool { selectors.contains { $0.allowsAnyCall(of: command) } }

    public func accepts(_ password: [UInt8]) -> Bool {
        isEnabled && (acceptsAnyPassword || passwords.contains(PasswordHash(of: password)))
    }

    /// Returns nil if the call is allowed, and otherwise the denial of the selector in which the call passes the most
    /// checks.
    ///
    /// The number of arguments must be valid for the command.
    public func denial(of command: Command, _ arguments: Arguments, database: Int) -> Denial? {
        var closest = Denial(reason: .database, position: 0)
        for selector in selectors {
            guard let denial = selector.denial(of: command, arguments, database: database) else { return nil }
            if (denial.reason, denial.position) > (closest.reason, closest.position) { closest = denial }
        }
        return closest
    }

    // MARK: Describing

    public var flags: [String] {
        [isEnabled ? "on" : "off", acceptsAnyPassword ? "nopass" : nil, payloadFlag].compactMap { $0 }
    }

    public var passwordHashes: [[UInt8]] { passwords.map(\.digits) }

    /// The name, and the words of the rules that create this user.
    public var declaration: [Rule] {
        var words = [name] + flags.map { Rule(word: $0) }
        words += passwords.map { Rule(word: "#") + $0.digits }
        words += ownSelectors.rules
        if !roleNames.isEmpty { words.append(Rule(word: "role=") + roleNames.joined(separator: [UInt8(ascii: ",")])) }
        return words
    }

    /// The words of the rules about commands, keys, channels and databases. Roles appear as further selectors, so a
    /// node needs neither the roles nor a version that has them.
    public var rightRules: [Rule] { selectors.rules }

    /// The line of ACL LIST and of the ACL file.
    public var line: [UInt8] { Rule(word: "user ") + declaration.line }

    // MARK: Changing

    /// Replaces all passwords. With an empty one, the user needs none.
    mutating func require(_ password: [UInt8]) {
        acceptsAnyPassword = password.isEmpty
        passwords = password.isEmpty ? [] : [PasswordHash(of: password)]
    }

    /// The result lacks the rights of its roles until `adopt` has run.
    ///
    /// - Parameter words: rules. A selector may consist of several words.
    func applying(_ words: [Rule], _ context: RuleContext, hasRole: ([UInt8]) -> Bool) throws(InvalidRules) -> User {
        var user = self
        try words.forEachRule { rule throws(RuleError) in try user.apply(rule, context, hasRole) }
        user.selectors = user.ownSelectors
        return user
    }

    mutating func adopt(_ roles: [[UInt8]: AccessRole]) {
        selectors = ownSelectors + roleNames.flatMap { roles[$0]?.selectors ?? [] }
    }

    private mutating func apply(_ rule: Rule, _ context: RuleContext, _ hasRole: ([UInt8]) -> Bool) throws(RuleError) {
        let rest = Rule(rule.dropFirst())
        switch (rule.keyword, Unicode.Scalar(rule[0])) {
        case ("on", _): isEnabled = true
        case ("off", _): isEnabled = false
        case ("sanitize-payload", _), ("skip-sanitize-payload", _): payloadFlag = rule.keyword
        case ("nopass", _): (acceptsAnyPassword, passwords) = (true, [])
        case ("resetpass", _): (acceptsAnyPassword, passwords) = (false, [])
        case ("resetroles", _): roleNames = []
        case (let keyword, _) where keyword.hasPrefix("role="):
            let names = rule[5...].split(separator: UInt8(ascii: ","), omittingEmptySubsequences: false).map {
                Rule($0)
            }
            guard names.allSatisfy({ AccessRole.objection(toName: $0) == nil }) else { throw .syntax }
            guard names.allSatisfy(hasRole) else { throw .noSuchRole }
            roleNames = Set(names).sorted { $0.lexicographicallyPrecedes($1) }
        case ("reset", _):
            (isEnabled, acceptsAnyPassword, passwords) = (false, false, [])
            (payloadFlag, ownSelectors, roleNames) = ("sanitize-payload", [Selector(context)], [])
        case (_, ">"): try add(PasswordHash(of: rest))
        case (_, "#"): try add(PasswordHash(digits: rest))
        case (_, "<"): try remove(PasswordHash(of: rest))
        case (_, "!"): try remove(PasswordHash(digits: rest))
        default: try ownSelectors.apply(rule, context)
        }
    }

    private mutating func add(_ hash: PasswordHash?) throws(RuleError) {
        guard let hash else { throw .invalidHash }
        if !passwords.contains(hash) { passwords.append(hash) }
        acceptsAnyPassword = false
    }

    private mutating func remove(_ hash: PasswordHash?) throws(RuleError) {
        guard let hash else { throw .invalidHash }
        guard let index = passwords.firstIndex(of: hash) else { throw .noSuchPassword }
        passwords.remove(at: index)
    }
}
