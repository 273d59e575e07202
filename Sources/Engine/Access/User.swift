// A user: a name, passwords, and selectors. A call is allowed if one of the selectors allows its command and all its
// keys, channels and databases.

public import ApusCommands
internal import ApusConfiguration
public import ApusProtocol

public struct User: Sendable {
    /// The reason why a list of rules is invalid.
    struct InvalidRules: Error {
        /// Nil if the error is not in a single rule.
        let rule: Rule?
        let reason: String
    }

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
    public private(set) var selectors: [Selector]

    /// Creates a disabled user without rights.
    init(name: [UInt8], _ context: RuleContext) {
        self.name = name
        selectors = [Selector(context)]
        payloadFlag = context.followsRedis70 ? nil : "sanitize-payload"
    }

    /// Creates a user that only has rights. Nil if the rules are invalid on this node.
    ///
    /// - Parameter rights: the line of `rightRules`.
    public init?(name: [UInt8], rights: Rule, _ context: RuleContext) {
        guard let user = try? User(name: name, context).applying(rights.words, context) else { return nil }
        self = user
    }

    /// The default user, unless rules define it. It has all rights, and the password of `requirepass`.
    static func standard(_ context: RuleContext) -> User {
        var user = User(name: defaultName, context)
        (user.isEnabled, user.selectors) = (true, [Selector(allowingAllOf: context.table)])
        user.require(context.configuration.requirePass)
        return user
    }

    // MARK: Checking

    /// If this is true for the default user, new connections need no AUTH.
    public var isOpen: Bool { isEnabled && acceptsAnyPassword }

    public var isRestricted: Bool { !selectors.contains(where: \.allowsEverything) }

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
        return words + rightRules
    }

    /// The words of the rules about commands, keys, channels and databases.
    public var rightRules: [Rule] {
        var words = selectors[0].rules
        for selector in selectors.dropFirst() {
            words += (Rule(word: "(") + selector.rules.line + Rule(word: ")")).words
        }
        return words
    }

    /// The line of ACL LIST and of the ACL file.
    public var line: [UInt8] { Rule(word: "user ") + declaration.line }

    // MARK: Changing

    /// Replaces all passwords. With an empty one, the user needs none.
    mutating func require(_ password: [UInt8]) {
        acceptsAnyPassword = password.isEmpty
        passwords = password.isEmpty ? [] : [PasswordHash(of: password)]
    }

    /// - Parameter words: rules. A selector may consist of several words.
    func applying(_ words: [Rule], _ context: RuleContext) throws(InvalidRules) -> User {
        var user = self
        for rule in try Self.joiningSelectors(words) where !rule.isEmpty {
            do { try user.apply(rule, context) } catch { throw InvalidRules(rule: rule, reason: error.rawValue) }
        }
        return user
    }

    private static func joiningSelectors(_ words: [Rule]) throws(InvalidRules) -> [Rule] {
        var (rules, start) = ([Rule](), 0)
        while start < words.count {
            guard let end = words[start].opensSelector ? words[start...].firstIndex(where: \.closesSelector) : start
            else {
                let reason = "Unmatched parenthesis in acl selector starting at '\(words[start].shown)'."
                throw InvalidRules(rule: nil, reason: reason)
            }
            rules.append(Array(words[start...end]).line)
            start = end + 1
        }
        return rules
    }

    private mutating func apply(_ rule: Rule, _ context: RuleContext) throws(RuleError) {
        let rest = Rule(rule.dropFirst())
        switch (rule.keyword, Unicode.Scalar(rule[0])) {
        case ("on", _): isEnabled = true
        case ("off", _): isEnabled = false
        case ("sanitize-payload", _), ("skip-sanitize-payload", _): payloadFlag = rule.keyword
        case ("nopass", _): (acceptsAnyPassword, passwords) = (true, [])
        case ("resetpass", _): (acceptsAnyPassword, passwords) = (false, [])
        case ("clearselectors", _): selectors = [selectors[0]]
        case ("reset", _):
            (isEnabled, acceptsAnyPassword, passwords) = (false, false, [])
            (payloadFlag, selectors) = ("sanitize-payload", [Selector(context)])
        case (_, ">"): try add(PasswordHash(of: rest))
        case (_, "#"): try add(PasswordHash(digits: rest))
        case (_, "<"): try remove(PasswordHash(of: rest))
        case (_, "!"): try remove(PasswordHash(digits: rest))
        case (_, "("): try addSelector(Rule(rest.dropLast()).words, context)
        default: try selectors[0].apply(rule, context)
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

    private mutating func addSelector(_ rules: [Rule], _ context: RuleContext) throws(RuleError) {
        var selector = Selector(context)
        for rule in rules { try selector.apply(rule, context) }
        // In a file, a rule that ends with `)` would end the selector, and the next rules would apply outside of it.
        guard !rules.contains(where: \.closesSelector) else { throw .syntax }
        selectors.append(selector)
    }
}
