// The commands that a selector allows. Rules are compiled to one flag for each command when they are added.

internal import ApusCommands
internal import ApusConfiguration
internal import ApusProtocol

struct CommandRights {
    /// Whether each command is allowed, indexed by `Command.index`.
    private var isAllowed: [Bool]
    /// The first arguments with which a forbidden command is allowed (`+select|0`), by the number of the command.
    private var firstArguments: [Int: Set<[UInt8]>] = [:]
    /// `+@all` or `-@all`, and the later rules in their order. A rule replaces earlier ones with the same name, and
    /// those for its subcommands or first arguments.
    private(set) var rules: [Rule]

    private static let bar = UInt8(ascii: "|")

    init(allowingAll: Bool, _ table: CommandTable) {
        isAllowed = [Bool](repeating: allowingAll, count: table.indexCount)
        rules = [Rule(word: allowingAll ? "+@all" : "-@all")]
    }

    var allowAll: Bool { !isAllowed.contains(false) }

    func allowAnyCall(of command: Command) -> Bool { isAllowed[command.index] || command.flags.contains(.noAuth) }

    func allow(_ command: Command, _ arguments: Arguments) -> Bool {
        if allowAnyCall(of: command) { return true }
        guard arguments.count > 1, let allowed = firstArguments[command.index] else { return false }
        return allowed.contains(arguments[1].array.withLowercaseLetters)
    }

    /// - Parameter rule: a lowercase rule that begins with a plus or a minus.
    mutating func apply(_ rule: Rule, _ context: RuleContext) throws(RuleError) {
        let (allows, name) = (rule.first == UInt8(ascii: "+"), Rule(rule.dropFirst()))
        if name.first == UInt8(ascii: "@") {
            let category = Rule(name.dropFirst()).shown
            let commands = context.table.all.filter { $0.categories.contains(category) }
            let isAbsent = AbsentCommands.categories.contains(category)
            guard !commands.isEmpty || isAbsent || context.table.categories.contains(category) else {
                throw .unknownName
            }
            set(commands, allowed: allows)
        } else if let command = context.table.command(declaredAs: name.shown) {
            let former = self
            set([command] + command.subcommands, allowed: allows)
            // Redis 7.0 does not show a rule that changes nothing.
            if context.followsRedis70, isAllowed == former.isAllowed, firstArguments == former.firstArguments { return }
        } else if !AbsentCommands.contains(name.shown) {
            guard allows else { throw .unknownName }
            try allowFirstArgument(name, context.table)
        }
        let prefix = name + [Self.bar]
        rules.removeAll { $0.dropFirst().elementsEqual(name) || $0.dropFirst().starts(with: prefix) }
        rules.append(rule)
    }

    private mutating func set(_ commands: [Command], allowed: Bool) {
        for command in commands { (isAllowed[command.index], firstArguments[command.index]) = (allowed, nil) }
    }

    private mutating func allowFirstArgument(_ name: Rule, _ table: CommandTable) throws(RuleError) {
        guard let bar = name.lastIndex(of: Self.bar), let command = table.command(declaredAs: Rule(name[..<bar]).shown)
        else { throw .unknownName }
        let argument = Rule(name[(bar + 1)...])
        guard command.name == command.ownName else { throw .argumentOfSubcommand }
        guard !argument.isEmpty, argument.isOneWord else { throw .syntax }
        guard command.shownSubcommands.isEmpty else { throw .unknownName }
        firstArguments[command.index, default: []].insert(argument)
    }
}
