// A directive of redis.conf: its name, its valid arguments, and the value of the configuration that it sets.

internal import Synchronization

/// The reason why a value was refused, in the words of Redis if it has the same error.
public struct Refusal: Error, Equatable {
    public let reason: String

    public init(_ reason: String) { self.reason = reason }
}

/// The declaration of a directive. Reading files and CONFIG GET, SET and REWRITE all use it.
public final class Directive: Sendable {
    public struct Traits: OptionSet, Sendable {
        public let rawValue: Int
        public init(rawValue: Int) { self.rawValue = rawValue }

        /// The directive can be set only in a configuration file or on the command line.
        public static let immutable = Traits(rawValue: 1)
        /// The value is a path. CONFIG SET reloads the file or directory even if the path has not changed.
        public static let reloads = Traits(rawValue: 1024)
        /// CONFIG SET requires `enable-protected-configs`.
        public static let protected = Traits(rawValue: 2)
        /// The value is secret, so the log, the slow log and MONITOR must not show it.
        public static let sensitive = Traits(rawValue: 4)
        /// CONFIG GET shows the directive only when asked for its exact name, not for a glob pattern.
        public static let hidden = Traits(rawValue: 8)
        /// CONFIG SET is refused while data are being loaded.
        public static let fixedWhileLoading = Traits(rawValue: 32)
        /// The value follows other directives until it is set, even if it is set to the value that it has.
        static let follows = Traits(rawValue: 64)
    }

    /// A line of a rewritten file: the text after the name, and whether the value is the default.
    struct Line {
        let text: [UInt8]
        let isDefault: Bool
    }

    public let name: String
    public let aliases: [String]
    public let traits: Traits
    /// Whether the directive has an effect. One without an effect is accepted and shown. The log contains a
    /// warning if it is set at the start or changed later.
    public let isEffective: Bool
    /// One sentence for the reference. Directives without an effect have a reason instead.
    package let summary: String?
    /// Runs under the lock of `madeSyntax`, so it must not use its own directive.
    private let makeSyntax: @Sendable () -> DirectiveSyntax
    private let madeSyntax = Mutex<DirectiveSyntax?>(nil)

    var syntax: DirectiveSyntax {
        madeSyntax.withLock { made in
            let syntax = made ?? makeSyntax()
            made = syntax
            return syntax
        }
    }

    /// The valid values, for the reference; nil if the summary tells them.
    package var validValues: String? { syntax.validValues }

    /// Declares a directive whose value is a field of the configuration. The initial value of the field is the default.
    ///
    /// - Parameters:
    ///   - field: is evaluated at its first use, like `kind`, because creating all of them would delay the start.
    ///   - standard: returns the default, if that depends on other directives.
    convenience init<Value>(
        _ name: String,
        _ field: @autoclosure @escaping @Sendable () -> any WritableKeyPath<Configuration, Value> & Sendable,
        _ kind: @autoclosure @escaping @Sendable () -> Kind<Value>,
        aliases: [String] = [],
        _ traits: Traits = [],
        standard: (@Sendable (Configuration) -> Value)? = nil
    ) {
        self.init(name, aliases, standard == nil ? traits : traits.union(.follows), isEffective: true) {
            let field = field()
            return DirectiveSyntax(
                kind(),
                standard: { standard?($0) ?? Configuration.standard[keyPath: field] },
                get: { $0.value(at: field) },
                put: { $1[keyPath: field] = $0 }
            )
        }
    }

    /// Declares a directive whose value is checked and stored, but has no effect.
    static func ignored<Value>(
        _ name: String,
        _ kind: @autoclosure @escaping @Sendable () -> Kind<Value>,
        _ standard: Value,
        aliases: [String] = [],
        _ traits: Traits = []
    ) -> Directive {
        Directive(name, aliases, traits, isEffective: false) {
            DirectiveSyntax(
                kind(),
                standard: { _ in standard },
                get: { $0.kept[name] as? Value ?? standard },
                put: { $1.kept[name] = $0 }
            )
        }
    }

    private init(
        _ name: String,
        _ aliases: [String],
        _ traits: Traits,
        isEffective: Bool,
        summary: String? = nil,
        syntax: @escaping @Sendable () -> DirectiveSyntax
    ) {
        self.name = name
        self.aliases = aliases
        self.traits = traits
        self.isEffective = isEffective
        self.summary = summary
        makeSyntax = syntax
    }

    /// Adds the sentence that docs/configuration.md and the sample file show.
    func meaning(_ summary: String) -> Directive {
        Directive(name, aliases, traits, isEffective: isEffective, summary: summary, syntax: makeSyntax)
    }

    /// The arguments of each line that sets the default; none if the default is to leave the directive out.
    package var defaultLines: [String] { syntax.lines(.standard).map { String(decoding: $0.text, as: UTF8.self) } }
}

extension Configuration {
    /// Reads a stored field by its offset. Applying the key path would retain and release all other fields.
    fileprivate func value<Value>(at path: KeyPath<Configuration, Value>) -> Value {
        guard let offset = MemoryLayout<Configuration>.offset(of: path) else { return self[keyPath: path] }
        return unsafe withUnsafeBytes(of: self) { unsafe $0.load(fromByteOffset: offset, as: Value.self) }
    }
}

extension Refusal {
    static let wrongNumberOfArguments = Refusal("wrong number of arguments")
}

extension Directive {
    /// The directives by subject.
    package static let groups: [(title: String, directives: [Directive])] = [
        ("Network", network), ("Process", process), ("Limits", limits), ("Keys and values", keyspace),
        ("Filters and time series", typeDefaults), ("Search", search),
        ("Observation", observation), ("Cluster", cluster), ("Autopilot", autopilot), ("One shard", singleShard),
        ("Gateway", gateway), ("Archive", archive), ("Standby", standby), ("Cold values", coldValues),
        ("Replication", replication),
        ("Persistence", persistence),
        ("Access", access), ("TLS", transportSecurity), ("HTTP", http), ("Of Redis 8", ofRedis8),
        ("Of the newest servers", ofNewestServers), ("For tests", internals),
    ]

    /// All directives, in the order in which CONFIG GET and CONFIG REWRITE list them.
    public static let all: [Directive] = groups.flatMap(\.directives)

    /// Returns the directive with this lowercase name or alias.
    public static func named(_ name: String) -> Directive? { byName[name] }

    private static let byName: [String: Directive] = {
        var byName = [String: Directive](minimumCapacity: 2 * all.count)
        for directive in all {
            for name in [directive.name] + directive.aliases {
                precondition(byName.updateValue(directive, forKey: name) == nil, "two directives are called \(name)")
            }
        }
        return byName
    }()
}
