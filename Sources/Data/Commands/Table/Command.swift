// The declaration of a command: its name, metadata and implementation (`body`) in one place.

public import ApusKeyspace
public import ApusProtocol
internal import Synchronization

/// One command or subcommand. Dispatch, arity and flag checks, key extraction, routing, COMMAND and HELP read this
/// declaration.
public final class Command: Sendable {
    public typealias Body = @Sendable (Call) throws(CommandError) -> Void

    /// The number of words in a call, including the names of the command and the subcommand.
    public struct Arity: Sendable, Equatable {
        private let least: Int
        private let most: Int

        public static func exactly(_ count: Int) -> Arity { Arity(least: count, most: count) }
        public static func atLeast(_ count: Int) -> Arity { Arity(least: count, most: .max) }

        /// The arity as Redis writes it: negative for “at least”.
        public var number: Int { most == .max ? -least : least }

        @inline(__always)
        public func allows(_ count: Int) -> Bool { count >= least && count <= most }
    }

    /// The partitions that are locked for the command.
    public enum Scope: Sendable {
        /// The partitions of the command's keys.
        case keys
        /// The partitions of the command's keys, or all partitions if the call also touches keys that it does not name.
        /// In a cluster, such keys must be in the slot of the keys that it names.
        case keysAndBeyond(where: @Sendable (Arguments) -> Bool)
        /// Like `keysAndBeyond`, for a call whose values name the other keys. It still runs where its own keys are.
        case keysAndCompanions(where: @Sendable (Arguments, Partitions) -> Bool)
        /// No partition, since the command touches no keys.
        case nothing
        /// The partition of the slot whose number is this argument.
        case slot(at: Int)
        /// The partition in which a scan continues, according to the cursor at this argument. If that partition has
        /// fewer than `keyCount` keys in the selected database, all later partitions are locked as well.
        case cursor(at: Int, keyCount: @Sendable (Arguments) -> Int)
        /// The partitions of the queued commands and of the watched keys.
        case transaction
        /// All partitions. In a cluster, usually only that of the script's keys.
        case script(ScriptNaming)
        case everything
        /// All partitions, for a command that may read or remove the values of whole databases.
        case allValues
        /// All partitions, for a command that moves whole databases without a change of their values.
        case allKeys
    }

    /// How the first argument of a command names a script. The raw value is the name of this argument.
    public enum ScriptNaming: String, Sendable {
        case source = "script"
        case digest = "sha1"
        case function
    }

    /// The group of a command in COMMAND DOCS.
    public struct Group: Equatable, Sendable {
        public let name: String
        /// The ACL category of most commands in the group.
        let category: String?

        public init(_ name: String, category: String?) { (self.name, self.category) = (name, category) }
        public init(_ name: String) { self.init(name, category: name) }

        public static let bitmap = Group("bitmap")
        public static let cluster = Group("cluster", category: nil)
        public static let connection = Group("connection")
        public static let generic = Group("generic", category: "keyspace")
        public static let geo = Group("geo")
        public static let hash = Group("hash")
        public static let hyperloglog = Group("hyperloglog")
        public static let list = Group("list")
        public static let pubsub = Group("pubsub", category: nil)
        public static let scripting = Group("scripting")
        public static let server = Group("server", category: nil)
        public static let set = Group("set")
        public static let sortedSet = Group("sorted-set", category: "sortedset")
        public static let stream = Group("stream")
        public static let string = Group("string")
        public static let transactions = Group("transactions", category: "transaction")
    }

    /// Returns the ACL categories of the built-in commands and of `commands`, in Redis's order.
    public static func categories(of commands: some Sequence<Command>) -> [String] {
        let first = ["keyspace", "read", "write", "set", "sortedset", "list", "hash", "string"]
        let last = [
            "bitmap", "hyperloglog", "geo", "stream", "pubsub", "admin", "fast", "slow", "blocking", "dangerous",
            "connection", "transaction", "scripting",
        ]
        return first + Set(commands.flatMap(\.categories)).subtracting(first + last).sorted() + last
    }

    /// Pairs of a version and what changed in it, in the order in which they are shown. A version may occur twice.
    public typealias History = KeyValuePairs<StaticString, StaticString>

    /// Whether clients should use the command: the source of `doc_flags` in COMMAND DOCS.
    public enum Status: Sendable {
        case current
        /// Meant for other servers, debugging and tests.
        case system
        /// Kept for old clients.
        case deprecated(since: StaticString, replacedBy: StaticString)
    }

    /// The full name, such as `get`, or `config|get` for a subcommand. A hidden subcommand has its container's name.
    public let name: String
    /// The part of a subcommand's name after the bar or space. The whole name for other commands.
    public let ownName: String
    /// Whether this subcommand appears only in the HELP of its container (parent command). Statistics and COMMAND show
    /// only the container.
    public let isHidden: Bool
    public let summary: String
    public let arity: Arity
    public let keys: [KeySpecification]
    /// The position of the key that is prefetched; 0 for none. For EVAL and similar commands, this is the position that
    /// a first key would have.
    let prefetchedKey: Int
    /// The position of the argument that names a field or member to prefetch in the first key's value; 0 for none.
    let element: Int
    public let flags: CommandFlags
    public let routing: Routing
    public let group: Group
    public let since: String
    public let history: History
    public let status: Status
    public let complexity: String
    /// The ACL categories, in no particular order. Sets would take a tenth of the server's start.
    public let categories: [String]
    /// Hints for clients and proxies, such as how to combine the replies of several nodes.
    public let tips: [StaticString]
    public let scope: Scope
    /// Whether the command may read or change keys, so that its reply may have to wait for `replica-write-quorum`.
    /// False for server commands such as INFO that are allowed on stale data.
    public let usesData: Bool
    /// The arguments after the name, in the notation of `Syntax.swift`.
    let syntax: String
    /// Arguments that the slow log and monitors do not show.
    public let secrets: Secrets
    public let subcommands: [Command]
    @usableFromInline let body: Body
    /// The key positions as first, last and step. If `isComplete` is true, this is the fastest way to find the keys.
    public let keyRange: KeyRange
    /// Whether a usual call takes little longer than reading the clock. Successive calls of such a command may be timed
    /// together.
    public let isQuick: Bool
    /// Whether a key argument may refer to another database than the selected one, as in COPY and MOVE.
    public let usesOtherDatabases: Bool

    /// Changed only while the container is created.
    private let traitBits: Atomic<UInt64>
    private let number = Atomic<Int>(-1)

    public var traits: CommandTraits { CommandTraits(rawValue: traitBits.load(ordering: .relaxed)) }

    /// - Parameter name: the full name, with a bar before a subcommand's own name (`config|get`) or a space before that
    ///   of a hidden subcommand (`debug sleep`).
    /// - Parameters:
    ///   - categories: ACL categories in addition to those that follow from the flags; nil for the category of `group`.
    ///   - isQuick: whether a usual call is quick although the command lacks the flag `fast`.
    public init(
        _ name: String,
        _ summary: String,
        arity: Arity,
        keys: KeySpecification...,
        element: Int = 0,
        flags: CommandFlags,
        traits: CommandTraits = [],
        routing: Routing? = nil,
        group: Group,
        since: String,
        history: History = [:],
        status: Status = .current,
        complexity: String = "O(1)",
        categories: [String]? = nil,
        tips: [StaticString] = [],
        scope: Scope = .keys,
        syntax: String = "",
        secrets: Secrets = .none,
        isQuick: Bool = false,
        usesOtherDatabases: Bool = false,
        _ body: @escaping Body
    ) {
        let space = name.utf8.firstIndex(of: UInt8(ascii: " "))
        let separator = space ?? name.utf8.firstIndex(of: UInt8(ascii: "|"))
        isHidden = space != nil
        self.name = space.map { String(name[..<$0]) } ?? name
        ownName = separator.map { String(name[name.utf8.index(after: $0)...]) } ?? name
        self.summary = summary
        self.arity = arity
        self.keys = keys
        self.element = element
        self.routing = routing ?? (keys.isEmpty ? .local : .together)
        self.flags = flags
        traitBits = Atomic(traits.rawValue)
        self.group = group
        self.since = since
        self.history = history
        self.status = status
        self.complexity = complexity
        self.categories = flags.categories(adding: categories ?? group.category.map { [$0] } ?? [])
        self.tips = tips
        self.scope = scope
        usesData = if case .nothing = scope { false } else { group != .server || !flags.contains(.stale) }
        self.syntax = syntax
        self.secrets = secrets
        self.usesOtherDatabases = usesOtherDatabases
        subcommands = []
        self.body = body
        let locksMore =
            switch scope {
            case .everything, .keysAndCompanions: true
            default: false
            }
        keyRange = KeyRange(of: keys, locksMore: locksMore || usesOtherDatabases)
        // The slot of a channel or a cursor does not depend on the selected database.
        let namesKeys = !flags.contains(.pubsub) && !traits.contains(.hasCursorAsKey)
        prefetchedKey = flags.contains(.runsScript) ? 3 : namesKeys ? keyRange.first : 0
        self.isQuick = !keys.isEmpty && !flags.contains(.blocking) && (flags.contains(.fast) || isQuick)
    }

    /// Creates a container of subcommands. It adds the subcommand HELP.
    ///
    /// - Parameters:
    ///   - replying: runs if the container is called without a subcommand; nil if a subcommand is required.
    ///   - flags: the container's flags, if it hides its subcommands. HELP gets them too.
    ///   - categories: categories in addition to those that follow from the flags. `helpCategories` are those of HELP.
    public init(
        replying body: Body? = nil,
        _ name: String,
        _ summary: String,
        flags: CommandFlags? = nil,
        traits: CommandTraits = [],
        group: Group,
        since: String,
        status: Status = .current,
        complexity: String = "Depends on subcommand.",
        categories: [String] = [],
        tips: [StaticString] = [],
        helpSince: String? = nil,
        helpCategories: [String] = [],
        subcommands: [Command]
    ) {
        self.name = name
        ownName = name
        isHidden = false
        secrets = .none
        self.summary = summary
        arity = .atLeast(body == nil ? 2 : 1)
        keys = []
        element = 0
        routing = .local
        let flags = flags ?? (body == nil ? [] : [.loading, .stale])
        self.flags = flags
        traitBits = Atomic(traits.rawValue)
        self.group = group
        self.since = since
        history = [:]
        self.status = status
        self.complexity = complexity
        self.categories = flags.categories(adding: categories)
        self.tips = tips
        (scope, usesData) = (.nothing, false)
        syntax = ""
        usesOtherDatabases = false
        let areHidden = subcommands.contains(where: \.isHidden)
        let help = Command.help(
            of: areHidden ? name + " help" : name + "|help",
            subcommands,
            flags: areHidden ? flags : [.loading, .stale],
            group: group,
            since: helpSince ?? since,
            categories: helpCategories
        )
        self.subcommands = subcommands + [help]
        for subcommand in self.subcommands { subcommand.traitBits.bitwiseOr(traits.rawValue, ordering: .relaxed) }
        self.body = { call throws(CommandError) in
            if areHidden, call.arguments.count > 1 { return call.replySubcommandSyntax() }
            guard let body, call.arguments.count == 1 else { return call.replyUnknownSubcommand() }
            try body(call)
        }
        keyRange = .none
        prefetchedKey = 0
        isQuick = false
    }

    /// Creates a command that takes the place of `original` in another table, with its name, rights and statistics.
    /// `original` must be in a table already.
    public init(
        variantOf original: Command,
        flags: CommandFlags? = nil,
        routing: Routing? = nil,
        scope: Scope? = nil,
        subcommands: [Command]? = nil,
        _ body: Body? = nil
    ) {
        self.flags = flags ?? original.flags
        self.routing = routing ?? original.routing
        self.scope = scope ?? original.scope
        self.subcommands = subcommands ?? original.subcommands
        self.body = body ?? original.body
        name = original.name
        ownName = original.ownName
        isHidden = original.isHidden
        summary = original.summary
        arity = original.arity
        keys = original.keys
        keyRange = original.keyRange
        element = original.element
        group = original.group
        since = original.since
        history = original.history
        status = original.status
        complexity = original.complexity
        categories = original.categories
        tips = original.tips
        syntax = original.syntax
        secrets = original.secrets
        prefetchedKey = original.prefetchedKey
        isQuick = original.isQuick
        usesOtherDatabases = original.usesOtherDatabases
        usesData = if case .nothing = scope { false } else { original.usesData }
        traitBits = Atomic(original.traits.rawValue)
        index = original.index
    }

    /// Gives a command that is in no table the rights and statistics of `original`, which must be in one.
    package func counted(as original: Command) -> Command {
        index = original.index
        return self
    }

    /// Runs the body as a part of a variant's body.
    public func runBody(_ call: Call) throws(CommandError) { try body(call) }

    /// The number under which workers count the command's calls. The first table that has it assigns it.
    public internal(set) var index: Int {
        get { number.load(ordering: .relaxed) }
        set { number.store(newValue, ordering: .relaxed) }
    }

    /// The part of a subcommand's name before the bar. The whole name for other commands.
    public var containerName: Substring { name.split(separator: "|").first ?? Substring(name) }

    /// The arguments after the name, for COMMAND DOCS.
    public var documentedArguments: [CommandArgument] { CommandArgument.parse(syntax, keyCount: keys.count) }

    /// The subcommands that COMMAND mentions.
    public var shownSubcommands: [Command] { subcommands.filter { !$0.isHidden } }

    /// The subcommand's own name and its arguments.
    package var usage: String {
        ([ownName.uppercased()] + documentedArguments.map(\.helpText)).joined(separator: " ")
    }

    private static func help(
        of name: String,
        _ subcommands: [Command],
        flags: CommandFlags,
        group: Group,
        since: String,
        categories: [String]
    ) -> Command {
        Command(
            name,
            "Shows what the subcommands do.",
            arity: .exactly(2),
            flags: flags,
            group: group,
            since: since,
            categories: categories,
            scope: .nothing
        ) { call throws(CommandError) in
            let container = name.prefix { $0 != "|" && $0 != " " }
            let title = "\(container.uppercased()) <subcommand> [<arg> [value] [opt] ...]. Subcommands are:"
            let lines = subcommands.sorted { $0.ownName < $1.ownName }.flatMap { [$0.usage, "    " + $0.summary] }
            let text = [title] + lines + ["HELP", "    Print this help."]
            call.reply.array(text.count)
            for line in text { call.reply.simple(line) }
        }
    }
}

/// The properties of a command, with the names of COMMAND INFO.
public struct CommandFlags: OptionSet, Sendable {
    public let rawValue: UInt32
    @inlinable public init(rawValue: UInt32) { self.rawValue = rawValue }

    public static let write = CommandFlags(rawValue: 1 << 0)
    public static let readonly = CommandFlags(rawValue: 1 << 1)
    /// Refused when the memory limit is exceeded and eviction cannot free enough memory.
    public static let denyoom = CommandFlags(rawValue: 1 << 2)
    public static let admin = CommandFlags(rawValue: 1 << 4)
    public static let pubsub = CommandFlags(rawValue: 1 << 5)
    public static let noscript = CommandFlags(rawValue: 1 << 6)
    public static let blocking = CommandFlags(rawValue: 1 << 7)
    public static let loading = CommandFlags(rawValue: 1 << 8)
    public static let stale = CommandFlags(rawValue: 1 << 9)
    public static let skipMonitor = CommandFlags(rawValue: 1 << 10)
    public static let skipSlowlog = CommandFlags(rawValue: 1 << 11)
    /// Executed as if the client had sent ASKING.
    public static let asking = CommandFlags(rawValue: 1 << 12)
    public static let fast = CommandFlags(rawValue: 1 << 13)
    public static let noAuth = CommandFlags(rawValue: 1 << 14)
    /// The command lacks the flag `write`, but may send something to replicas, as PFCOUNT, PUBLISH and EVAL do.
    public static let mayReplicate = CommandFlags(rawValue: 1 << 15)
    /// The command runs a script, and may have no keys. The flags in the script's header decide when it may run.
    @inlinable public static var runsScript: CommandFlags { CommandFlags(rawValue: 1 << 16) }  // checked for every call
    public static let noAsyncLoading = CommandFlags(rawValue: 1 << 18)
    public static let noMulti = CommandFlags(rawValue: 1 << 19)
    public static let movableKeys = CommandFlags(rawValue: 1 << 20)
    public static let allowBusy = CommandFlags(rawValue: 1 << 21)
    /// Refused unless `enable-debug-command` allows it.
    @inlinable public static var protected: CommandFlags { CommandFlags(rawValue: 1 << 22) }  // checked for every call
    /// Executed at once inside MULTI, not queued.
    public static let transactional = CommandFlags(rawValue: 1 << 23)

    /// The names in COMMAND INFO, in Redis's order. COMMAND INFO does not show the flags that are missing here.
    static let names: [(CommandFlags, String)] = [
        (.write, "write"), (.readonly, "readonly"), (.denyoom, "denyoom"), (.admin, "admin"), (.pubsub, "pubsub"),
        (.noscript, "noscript"), (.blocking, "blocking"), (.loading, "loading"), (.stale, "stale"),
        (.skipMonitor, "skip_monitor"), (.skipSlowlog, "skip_slowlog"), (.asking, "asking"), (.fast, "fast"),
        (.noAuth, "no_auth"), (.runsScript, "no_mandatory_keys"), (.noAsyncLoading, "no_async_loading"),
        (.noMulti, "no_multi"), (.movableKeys, "movablekeys"), (.allowBusy, "allow_busy"),
    ]

    public var names: [String] { Self.names.filter { contains($0.0) }.map(\.1) }

    /// Returns the ACL categories that follow from the flags, and `others`.
    func categories(adding others: [String]) -> [String] {
        var categories = others
        categories.reserveCapacity(others.count + 3)
        func add(_ category: String) { if !others.contains(category) { categories.append(category) } }
        add(contains(.fast) ? "fast" : "slow")
        if contains(.write) { add("write") }
        if contains(.readonly), !contains(.runsScript) { add("read") }
        if contains(.admin) { ["admin", "dangerous"].forEach(add) }
        if contains(.pubsub) { add("pubsub") }
        if contains(.blocking) { add("blocking") }
        return categories
    }
}
