// Loads the configuration at start: the lines of a file, of its included files, and of the command line.

internal import ApusProtocol

/// The functions that loading needs from its caller, since this target cannot read files and does not know the
/// commands.
public struct LoadingEnvironment {
    /// Returns the bytes of a file, or throws the system's error text.
    public var read: (_ path: String) throws(Refusal) -> [UInt8]
    /// Returns the files that match a pattern with `*`, `?` or `[`, in order.
    public var expand: (_ pattern: String) -> [String]
    /// Changes the working directory and returns its absolute path. Called at the `dir` line, because the paths of
    /// later includes are relative to it.
    public var enterDirectory: (_ path: String) throws(Refusal) -> String
    /// Whether the server has a command with this lowercase name.
    public var isCommand: (_ name: String) -> Bool
    /// The number of workers that `shards 0` means.
    public var processorCount: Int

    public init(
        read: @escaping (_ path: String) throws(Refusal) -> [UInt8],
        expand: @escaping (_ pattern: String) -> [String],
        enterDirectory: @escaping (_ path: String) throws(Refusal) -> String,
        isCommand: @escaping (_ name: String) -> Bool,
        processorCount: Int = 1
    ) {
        self.read = read
        self.expand = expand
        self.enterDirectory = enterDirectory
        self.isCommand = isCommand
        self.processorCount = processorCount
    }
}

extension Configuration {
    /// Parses the configuration in `parts`, like one file. Also returns warnings for the log.
    public static func load(
        _ parts: [(origin: Origin, text: [UInt8])],
        in environment: LoadingEnvironment
    ) throws(LoadingError) -> (configuration: Configuration, warnings: [String]) {
        var loader = Loader(environment: environment)
        for (origin, text) in parts { try loader.load(text, from: origin) }
        if loader.configuration.isClusterEnabled, loader.configuration.primary != nil {
            throw .contradiction("replicaof directive not allowed in cluster mode")
        }
        return (loader.configuration, loader.warnings)
    }
}

private struct Loader {
    let environment: LoadingEnvironment
    var configuration = Configuration()
    private var withoutEffect: [String] = []
    private var usesOldName = false
    /// The warnings about lines that are valid, but probably not meant as they are written.
    private var doubts: [String] = []
    private var seen: Set<String> = []
    private var includeDepth = 0

    /// The limit for nested includes. It stops files that include each other in a cycle.
    private static let maximumIncludeDepth = 16

    init(environment: LoadingEnvironment) { self.environment = environment }

    var warnings: [String] {
        var warnings = doubts
        if usesOldName { warnings.append("The directive 'shards' is now called 'io-threads'; please use the new name") }
        return warnings + withoutEffect.map(Directive.warning(withoutEffect:))
    }

    mutating func load(_ text: [UInt8], from origin: Origin) throws(LoadingError) {
        var isGenerated = false
        for (number, line) in zip(1..., SavedText.lines(of: text, hasQuotes: true).map(trimmed)) {
            if line == Configuration.rewritingSignature { isGenerated = true }
            guard !SavedText.isComment(line) else { continue }
            func error(_ reason: String) -> LoadingError {
                .line(number: number, of: origin, text: line, reason: reason)
            }
            guard let words = splitArguments(line) else { throw error("Unbalanced quotes in configuration line") }
            guard let name = words.first.map(lowercased) else { continue }
            let arguments = Array(words.dropFirst())
            if name == "include", arguments.count == 1 {
                guard includeDepth < Self.maximumIncludeDepth else {
                    throw error("Files include each other too deeply")
                }
                try include(String(decoding: arguments[0], as: UTF8.self))
                continue
            }
            if name == "user", let user = arguments.first { noteOrigin(ofUser: user, replaces: isGenerated) }
            if name == "role", let role = arguments.first { noteOrigin(ofRole: role, replaces: isGenerated) }
            let protected = configuration.protectedDatabases.ranges + configuration.replacedProtection.ranges
            do throws(Refusal) { try apply(name, arguments) } catch let refusal { throw error(refusal.reason) }
            // An empty list and a line of CONFIG REWRITE replace the earlier lines on purpose.
            if name == "noeviction-databases", !isGenerated, !configuration.protectedDatabases.isEmpty {
                configuration.replacedProtection = DatabaseRanges(protected)
            }
            if let doubt = Self.doubt(about: line, name, arguments) {
                doubts.append("Check \(origin.place(ofLine: number)) ('\(name)'). \(doubt)")
            }
        }
    }

    /// Returns why a valid line may not do what its author expects.
    private static func doubt(about line: [UInt8], _ name: String, _ arguments: [[UInt8]]) -> String? {
        if arguments.count > 1, name != "user", name != "role" { return SavedText.likelyCauseOfRefusal(line) }
        if let mistake = SavedText.likelyMistake(in: line) { return mistake }
        // The line has escapes instead of the quotes if it comes from the command line.
        let secrets =
            name == "user"
            ? arguments.filter { $0.first == UInt8(ascii: ">") }.map { Array($0.dropFirst()) }
            : Directive.named(name)?.traits.contains(.sensitive) == true ? arguments : []
        if secrets.contains(where: SavedText.hasCurlyQuotes) { return "The secret \(SavedText.curlyQuotesText)." }
        guard let directive = Directive.named(name), !directive.traits.contains(.sensitive),
            let value = arguments.first, value.first.map({ $0 > UInt8(ascii: "9") }) == true, memorySize(value) == 0,
            directive.syntax.shown(.standard).first.map({ $0 <= UInt8(ascii: "9") }) == true
        else { return nil }
        return "The size has a unit but no number, so it is 0."
    }

    /// CONFIG REWRITE cannot change included files. So the lines that it writes replace the users of those files.
    private mutating func noteOrigin(ofUser name: [UInt8], replaces: Bool) {
        guard includeDepth == 0 else { return configuration.included.users.append(name) }
        if replaces, configuration.included.users.contains(name) { configuration.users.removeAll { $0[0] == name } }
    }

    private mutating func noteOrigin(ofRole name: [UInt8], replaces: Bool) {
        guard includeDepth == 0 else { return configuration.included.roles.append(name) }
        if replaces, configuration.included.roles.contains(name) { configuration.roles.removeAll { $0[0] == name } }
    }

    private mutating func include(_ path: String) throws(LoadingError) {
        let isPattern = path.contains { "*?[".contains($0) }
        includeDepth += 1
        for path in isPattern ? environment.expand(path) : [path] {
            let text: [UInt8]
            do throws(Refusal) {
                text = try environment.read(path)
            } catch {
                throw .unreadable(path: path, reason: error.reason)
            }
            try load(text, from: .file(path))
        }
        includeDepth -= 1
    }

    private mutating func apply(_ name: String, _ arguments: [[UInt8]]) throws(Refusal) {
        if let directive = Directive.named(name) {
            if includeDepth > 0 { configuration.included.directives.insert(directive.name) }
            guard name == "shards" else { return try apply(directive, arguments) }
            usesOldName = true
            let automatic = Array(String(min(environment.processorCount, 64)).utf8)
            return try apply(directive, arguments == [Array("0".utf8)] ? [automatic] : arguments)
        }
        switch (name, arguments.count) {
        case ("rename-command", 2):
            try renameCommand(lowercased(arguments[0]), to: lowercased(arguments[1]))
        case ("user", 1...):
            try Self.declare(name, arguments, among: &configuration.users)
        case ("role", 1...):
            try Self.declare(name, arguments, among: &configuration.roles)
        case ("loadmodule", 1...):
            configuration.modules.append(arguments)
            note(withoutEffect: name)
        case ("list-max-ziplist-entries", 1), ("list-max-ziplist-value", 1), ("lua-replicate-commands", 1):
            note(withoutEffect: name)  // Redis has removed these directives, but still accepts them
        case (_, 1...) where Directive.module(ofSetting: name) != nil:
            note(withoutEffect: name)
        case (_, 1...) where name.dropFirst().dropLast().contains("."):
            throw Refusal("Bad directive: a name with a dot is a setting of a module, and Apus cannot load modules")
        case ("sentinel", _):
            throw Refusal("sentinel directive while not in sentinel mode")
        default:
            throw Refusal("Bad directive or wrong number of arguments")
        }
    }

    private mutating func apply(_ directive: Directive, _ arguments: [[UInt8]]) throws(Refusal) {
        var arguments = arguments
        if directive.syntax.takesSeveralArguments, arguments.count == 1, !arguments[0].isEmpty {
            arguments = splitArguments(arguments[0]) ?? arguments
        }
        let isFirstLine = seen.insert(directive.name).inserted
        if isFirstLine, !directive.isEffective { withoutEffect.append(directive.name) }
        try directive.syntax.read(arguments, !isFirstLine, configuration).put(&configuration)
        if directive.name == "dir" {
            configuration.directory = try environment.enterDirectory(configuration.directory)
        }
    }

    private mutating func renameCommand(_ old: String, to new: String) throws(Refusal) {
        guard hasCommand(old) else {
            guard AbsentCommands.contains(old) else { throw Refusal("No such command in rename-command") }
            return doubts.append("rename-command has no effect on '\(old)', which Apus does not have")
        }
        guard new.isEmpty || new == old || !hasCommand(new) else {
            throw Refusal("Target command name already exists")
        }
        configuration.renamedCommands.append(RenamedCommand(from: old, to: new))
    }

    /// Whether a command has this name after the previous `rename-command` lines.
    private func hasCommand(_ name: String) -> Bool {
        let latest = configuration.renamedCommands.last { $0.from == name || $0.to == name }
        return latest.map { $0.to == name } ?? environment.isCommand(name)
    }

    private static func declare(_ kind: String, _ arguments: [[UInt8]], among lines: inout [[[UInt8]]]) throws(Refusal)
    {
        guard !lines.contains(where: { $0[0] == arguments[0] }) else {
            let name = String(decoding: arguments[0], as: UTF8.self)
            throw Refusal(
                "Error in \(kind) declaration '\(name)': Duplicate \(kind) found. A \(kind) can only be defined once in config files"
            )
        }
        lines.append(arguments)
    }

    private mutating func note(withoutEffect name: String) {
        if seen.insert(name).inserted { withoutEffect.append(name) }
    }
}
