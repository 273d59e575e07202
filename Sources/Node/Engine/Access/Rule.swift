// The words that describe a user, such as `on`, `~cache:*` or `+@read`, and the errors in them.

public import ApusCommands
public import ApusConfiguration

/// One word of ACL SETUSER, or a whole selector in parentheses.
public typealias Rule = [UInt8]

/// The commands and settings on which the meaning of rules depends.
public struct RuleContext: Sendable {
    let table: CommandTable
    let configuration: Configuration

    public init(_ table: CommandTable, _ configuration: Configuration) {
        (self.table, self.configuration) = (table, configuration)
    }

    var followsRedis70: Bool { configuration.compatibleVersion == .redis70 }
}

/// The reason why a rule is invalid, in the words of Redis.
enum RuleError: String, Error {
    case syntax = "Syntax error"
    case unknownName = "Unknown command or category name in ACL"
    case argumentOfSubcommand = "Allowing first-arg of a subcommand is not supported"
    case noSuchPassword = "The password you are trying to remove from the user does not exist"
    case noSuchRole = "The specified role does not exist"
    case databaseOutOfRange = "The provided database ID is out of range"
    case invalidHash =
        "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters"
    case patternAfterAllKeys = """
        Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any effect. Try \
        'resetkeys' to start with an empty list of patterns
        """
    case patternAfterAllChannels = """
        Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have any effect. \
        Try 'resetchannels' to start with an empty list of channels
        """
}

/// The reason why a list of rules is invalid.
struct InvalidRules: Error {
    /// Nil if the error is not in a single rule.
    let rule: Rule?
    let reason: String

    func refusal(of command: String) -> Refusal {
        Refusal((rule.map { "Error in \(command) modifier '\($0.shown)': " } ?? "") + reason)
    }
}

extension Rule {
    init(word: String) { self.init(word.utf8) }

    var shown: String { String(decoding: self, as: UTF8.self) }
    var withLowercaseLetters: Rule { map { $0 &- 0x41 < 26 ? $0 | 0x20 : $0 } }
    /// The rule as text that can be compared with lowercase keywords. None is long, but a pattern can be.
    var keyword: String { Rule(prefix(64)).withLowercaseLetters.shown }
    /// Whether the bytes stay one word when they are written to a file and read again.
    var isOneWord: Bool { !contains { $0 == 0 || $0 == 0x20 || (0x09...0x0d).contains($0) } }
    var opensSelector: Bool { first == UInt8(ascii: "(") }
    var closesSelector: Bool { last == UInt8(ascii: ")") }
    var words: [Rule] { split(separator: UInt8(ascii: " ")).map { Rule($0) } }
}

extension Rule {
    private static let keywords = [
        "user", "on", "off", "nopass", "resetpass", "reset", "clearselectors", "sanitize-payload",
        "skip-sanitize-payload", "allkeys", "resetkeys", "allchannels", "resetchannels", "allcommands", "nocommands",
        "alldbs", "resetdbs", "resetroles",
    ]

    /// Names a rule of a file in a message. A word that is like no rule may be a password without its `>`, or a part of
    /// one, so only its position in the line is told.
    func mention(at position: Int) -> String {
        if let meant = SavedText.nearest(to: keyword, among: Self.keywords) {
            return "'\(shown)', perhaps for '\(meant)'"
        }
        let isHarmless = (opensSelector ? Rule(dropFirst().dropLast()).words : [self]).allSatisfy { word in
            "+-~%&".utf8.contains(word.first ?? 0) || word.keyword.hasPrefix("db=") || word.keyword.hasPrefix("role=")
                || Self.keywords.contains(word.keyword)
        }
        return isHarmless ? "'\(shown)'" : "word \(position), which is not shown because it may be a password"
    }
}

extension Array<Rule> {
    /// The rules with spaces between them.
    public var line: [UInt8] { [UInt8](joined(separator: [UInt8(ascii: " ")])) }

    /// Visits the rules that are not empty. The words of a selector are one rule.
    func forEachRule(_ apply: (Rule) throws(RuleError) -> Void) throws(InvalidRules) {
        var (rules, start) = ([Rule](), 0)
        while start < count {
            guard let end = self[start].opensSelector ? self[start...].firstIndex(where: \.closesSelector) : start
            else {
                let reason = "Unmatched parenthesis in acl selector starting at '\(self[start].shown)'."
                throw InvalidRules(rule: nil, reason: reason)
            }
            rules.append(Array(self[start...end]).line)
            start = end + 1
        }
        for rule in rules where !rule.isEmpty {
            do { try apply(rule) } catch { throw InvalidRules(rule: rule, reason: error.rawValue) }
        }
    }
}
