// A selector: commands, and the keys, channels and databases with which they are allowed.

internal import ApusCommands
internal import ApusConfiguration
internal import ApusProtocol

public struct Selector: Sendable {
    private var commands: CommandRights
    private(set) var keys = KeyRights(allowingAll: false)
    private(set) var channels: ChannelRights
    private var databases: DatabaseRights?

    /// Creates a selector that allows no command.
    init(_ context: RuleContext) {
        commands = CommandRights(allowingAll: false, context.table)
        channels = ChannelRights(allowingAll: context.configuration.defaultChannels == .all)
    }

    /// Creates a selector that allows everything.
    init(allowingAllOf table: CommandTable) {
        commands = CommandRights(allowingAll: true, table)
        keys = KeyRights(allowingAll: true)
        channels = ChannelRights(allowingAll: true)
    }

    var allowsEverything: Bool { keys.allowAll && channels.allowAll && databases == nil && commands.allowAll }

    var allowsAllKeys: Bool { keys.allowAll && databases == nil }

    func allowsAnyCall(of command: Command) -> Bool {
        allowsAllKeys && commands.allowAnyCall(of: command)
            && (channels.allowAll || command.traits.isDisjoint(with: [.publishes, .subscribes]))
    }

    /// The fields of ACL GETUSER.
    public var fields: [(name: String, value: [UInt8])] {
        var fields = [("commands", commands.rules.line), ("keys", keys.rules.line), ("channels", channels.rules.line)]
        if let databases { fields.append(("databases", databases.rule ?? [])) }
        return fields
    }

    /// The fields of ACL GETROLE.
    public var fieldsWithDatabases: [(name: String, value: [UInt8])] {
        databases == nil ? fields + [(name: "databases", value: Rule(word: "alldbs"))] : fields
    }

    /// The rules that create this selector. `alldbs` is left out, so that Redis can read them.
    var rules: [Rule] {
        var rules = keys.rules
        if !channels.allowAll { rules.append(Rule(word: "resetchannels")) }
        rules += channels.rules
        if let databases { rules.append(databases.rule ?? Rule(word: "resetdbs")) }
        return rules + commands.rules
    }

    /// - Parameter rule: not empty.
    mutating func apply(_ rule: Rule, _ context: RuleContext) throws(RuleError) {
        switch (rule.keyword, Unicode.Scalar(rule[0])) {
        case ("allkeys", _), ("~*", _): keys = KeyRights(allowingAll: true)
        case ("resetkeys", _): keys = KeyRights(allowingAll: false)
        case ("allchannels", _), ("&*", _): channels = ChannelRights(allowingAll: true)
        case ("resetchannels", _): channels = ChannelRights(allowingAll: false)
        case ("allcommands", _), ("+@all", _): commands = CommandRights(allowingAll: true, context.table)
        case ("nocommands", _), ("-@all", _): commands = CommandRights(allowingAll: false, context.table)
        case ("alldbs", _): databases = nil
        case ("resetdbs", _): databases = try DatabaseRights([], context)
        case (let keyword, _) where keyword.hasPrefix("db="):
            let numbers = rule[3...].split(separator: UInt8(ascii: ","), omittingEmptySubsequences: false)
            databases = try DatabaseRights(numbers, context)
        case (_, "~"), (_, "%"): try keys.apply(rule)
        case (_, "&"): try channels.add(Array(rule.dropFirst()))
        case (_, "+"), (_, "-"): try commands.apply(rule.withLowercaseLetters, context)
        default: throw .syntax
        }
    }

    func denial(of command: Command, _ arguments: Arguments, database: Int) -> Denial? {
        if let position = databases?.firstForbidden(command, arguments, selected: database) {
            return Denial(reason: .database, position: position)
        }
        guard commands.allow(command, arguments) else { return Denial(reason: .command, position: 0) }
        if let position = keys.firstForbidden(command, arguments) { return Denial(reason: .key, position: position) }
        return channels.firstForbidden(command, arguments).map { Denial(reason: .channel, position: $0) }
    }
}

/// The selectors of a user or role. The first one has the rules outside of parentheses.
extension Array<Selector> {
    var rules: [Rule] {
        var words = self[0].rules
        for selector in dropFirst() { words += (Rule(word: "(") + selector.rules.line + Rule(word: ")")).words }
        return words
    }

    /// - Parameter rule: not empty.
    mutating func apply(_ rule: Rule, _ context: RuleContext) throws(RuleError) {
        guard rule.keyword != "clearselectors" else { return removeSubrange(1...) }
        guard rule.opensSelector else { return try self[0].apply(rule, context) }
        let rules = Rule(rule.dropFirst().dropLast()).words
        var selector = Selector(context)
        for rule in rules { try selector.apply(rule, context) }
        // In a file, a rule that ends with `)` would end the selector, and the next rules would apply outside of it.
        guard !rules.contains(where: \.closesSelector) else { throw .syntax }
        append(selector)
    }
}
