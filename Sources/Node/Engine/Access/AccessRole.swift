// A role: selectors with a name, which users hold in addition to their own. The rules are those of Valkey 9.2.

public struct AccessRole: Sendable {
    public let name: [UInt8]
    /// The rules outside of parentheses, followed by the other selectors.
    public private(set) var selectors: [Selector]

    /// Creates a role that allows no command.
    init(name: [UInt8], _ context: RuleContext) { (self.name, selectors) = (name, [Selector(context)]) }

    public var rules: [Rule] { selectors.rules }

    /// - Parameter words: rules. A selector may consist of several words.
    func applying(_ words: [Rule], _ context: RuleContext) throws(InvalidRules) -> AccessRole {
        if let reason = Self.objection(toName: name) { throw InvalidRules(rule: nil, reason: reason) }
        var role = self
        try words.forEachRule { rule throws(RuleError) in
            // `User.rightRules` puts these rules into parentheses, which such a rule would close.
            guard rule.opensSelector || !rule.closesSelector else { throw .syntax }
            try role.selectors.apply(rule, context)
        }
        return role
    }

    /// A name must survive a file, and the list of `role=`.
    static func objection(toName name: [UInt8]) -> String? {
        if name.isEmpty { return "Role names can't be empty" }
        if !name.allSatisfy({ $0 > 0x20 && $0 < 0x7F }) {
            return "Role names can only contain printable ASCII without spaces"
        }
        return name.contains(where: ",\"'\\".utf8.contains)
            ? "Role names can't contain commas, quotes or backslashes" : nil
    }
}
