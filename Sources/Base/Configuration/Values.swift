// The types of configuration values that are not simply numbers, flags or texts.

/// Upper limits for the stored times and sizes of some directives. Larger numbers are accepted, as in Redis, and
/// reduced to these limits.
///
/// A century is practically unlimited, and no machine has 2⁴⁸ bytes of memory. With these limits, the server can add a
/// timestamp or an offset to a value, or convert a time to nanoseconds, without an overflow.
enum Longest {
    private static let century = 3_155_760_000

    static func seconds(_ number: Int) -> Int { min(number, century) }
    static func milliseconds(_ number: Int) -> Int { min(number, century * 1000) }
    static func microseconds(_ number: Int) -> Int { min(number, century * 1_000_000) }
    /// Limits a size in bytes.
    static func size(_ number: Int) -> Int { min(number, 1 << 48) }
}

/// A value that is one of several words. Error texts list them in the order of the cases.
public protocol Choice: RawRepresentable<String>, CaseIterable, Sendable, Equatable {}

/// The levels of log messages, from the most to the least verbose.
public enum LogLevel: String, Choice, Comparable {
    case debug, verbose, notice, warning, nothing

    public static func < (one: LogLevel, other: LogLevel) -> Bool { one.rank < other.rank }

    private var rank: Int {
        switch self {
        case .debug: 0
        case .verbose: 1
        case .notice: 2
        case .warning: 3
        case .nothing: 4
        }
    }
}

/// Whether the server ends if a command of its primary or of its append-only file fails.
public enum PropagationErrorBehavior: String, Choice {
    case ignore, panic
    case panicOnReplicas = "panic-on-replicas"
}

/// Which clients may run DEBUG, or set protected directives.
public enum Permission: String, Choice {
    case no, yes, local

    /// - Parameter isLocal: whether the client uses the loopback interface or a Unix socket.
    public func allows(isLocal: Bool) -> Bool { self == .yes || (self == .local && isLocal) }
}

public enum MaxMemoryPolicy: String, Choice {
    case volatileLRU = "volatile-lru"
    case volatileLFU = "volatile-lfu"
    case volatileLRM = "volatile-lrm"
    case volatileRandom = "volatile-random"
    case volatileTTL = "volatile-ttl"
    case allKeysLRU = "allkeys-lru"
    case allKeysLFU = "allkeys-lfu"
    case allKeysLRM = "allkeys-lrm"
    case allKeysRandom = "allkeys-random"
    case noEviction = "noeviction"

    /// Whether the access field of an entry counts accesses (LFU) instead of storing a time (LRU, LRM).
    public var countsUses: Bool { self == .volatileLFU || self == .allKeysLFU }

    /// Whether the access field stores the time of the last change (LRM) instead of the last access.
    public var storesChangeTime: Bool { self == .volatileLRM || self == .allKeysLRM }
}

/// When the append-only file is synced to the disk.
public enum AppendSync: String, Choice {
    case everySecond = "everysec"
    case always
    case never = "no"
}

/// The RDB versions that this server can write.
public enum DumpVersion: String, Choice {
    case redis7 = "10"
    case valkey8 = "11"
    case redis74 = "12"
    case redis88 = "14"
    case valkey9 = "80"

    public var number: Int { Int(rawValue) ?? 10 }
}

/// Whether RDB files and DUMP payloads of versions that are newer than this server are refused.
public enum DumpVersionCheck: String, Choice {
    case strict
    /// Newer versions are read, as long as they contain only items that this server knows.
    case relaxed
}

/// How a replica replaces its data by a snapshot of its primary.
public enum SnapshotLoading: String, Choice {
    /// The snapshot is stored in a file. Then the present data are removed, and the file is loaded.
    case afterRemoval = "disabled"
    /// An empty replica loads the snapshot while it arrives. Otherwise the same as `afterRemoval`.
    case withoutFileIfEmpty = "on-empty-db"
    /// The snapshot is loaded beside the present data, and then replaces them in one step.
    case besideOldData = "swapdb"
    /// The present data are removed, and the snapshot is loaded while it arrives. After a failure, the replica is empty.
    case withoutFile = "flush-before-load"
}

public enum PreferredEndpointType: String, Choice {
    case ip, hostname
    case unknownEndpoint = "unknown-endpoint"
}

/// How the server shuts down after a signal. The empty set is written as `default`.
public struct ShutdownOptions: OptionSet, Sendable {
    public let rawValue: Int
    public init(rawValue: Int) { self.rawValue = rawValue }

    public static let save = ShutdownOptions(rawValue: 1)
    public static let noSave = ShutdownOptions(rawValue: 2)
    public static let now = ShutdownOptions(rawValue: 4)
    public static let force = ShutdownOptions(rawValue: 8)
    /// Refuses to stop a primary with slots, unless `force` is set.
    public static let safe = ShutdownOptions(rawValue: 16)
    /// Lets a replica take over the slots first.
    public static let failover = ShutdownOptions(rawValue: 32)

    static let names: [(name: String, option: ShutdownOptions)] = [
        ("default", []), ("save", .save), ("nosave", .noSave), ("now", .now), ("force", .force),
        ("safe", .safe), ("failover", .failover),
    ]
}

/// The classes of events that are published, and the kinds of channels that get them.
public struct KeyspaceEvents: OptionSet, Sendable {
    public let rawValue: Int
    public init(rawValue: Int) { self.rawValue = rawValue }

    public static let generic = KeyspaceEvents(rawValue: 1 << 0)
    public static let string = KeyspaceEvents(rawValue: 1 << 1)
    public static let list = KeyspaceEvents(rawValue: 1 << 2)
    public static let set = KeyspaceEvents(rawValue: 1 << 3)
    public static let hash = KeyspaceEvents(rawValue: 1 << 4)
    public static let sortedSet = KeyspaceEvents(rawValue: 1 << 5)
    public static let expired = KeyspaceEvents(rawValue: 1 << 6)
    public static let evicted = KeyspaceEvents(rawValue: 1 << 7)
    public static let stream = KeyspaceEvents(rawValue: 1 << 8)
    public static let module = KeyspaceEvents(rawValue: 1 << 9)
    public static let newKey = KeyspaceEvents(rawValue: 1 << 10)
    public static let keyspaceChannel = KeyspaceEvents(rawValue: 1 << 11)
    public static let keyeventChannel = KeyspaceEvents(rawValue: 1 << 12)
    public static let miss = KeyspaceEvents(rawValue: 1 << 13)
    public static let array = KeyspaceEvents(rawValue: 1 << 14)

    public static let overwritten = KeyspaceEvents(rawValue: 1 << 20)
    public static let typeChanged = KeyspaceEvents(rawValue: 1 << 21)
    /// The channels whose messages name hash fields. Redis calls a field a subkey here.
    public static let subkeyspaceChannel = KeyspaceEvents(rawValue: 1 << 22)
    public static let subkeyeventChannel = KeyspaceEvents(rawValue: 1 << 23)
    public static let subkeyspaceItemChannel = KeyspaceEvents(rawValue: 1 << 24)
    public static let subkeyspaceEventChannel = KeyspaceEvents(rawValue: 1 << 25)

    public static let fieldChannels: KeyspaceEvents = [
        .subkeyspaceChannel, .subkeyeventChannel, .subkeyspaceItemChannel, .subkeyspaceEventChannel,
    ]
    public static let channels = fieldChannels.union([.keyspaceChannel, .keyeventChannel])
    /// The events for which a command must find out more than its change needs.
    public static let details = fieldChannels.union([.overwritten, .typeChanged])

    /// The classes that the letter `A` includes.
    public static let all: KeyspaceEvents = [
        .generic, .string, .list, .set, .hash, .sortedSet, .expired, .evicted, .stream, .module, .array,
    ]

    private static let letters: [(letter: UInt8, event: KeyspaceEvents)] = [
        (UInt8(ascii: "g"), .generic), (UInt8(ascii: "$"), .string), (UInt8(ascii: "l"), .list),
        (UInt8(ascii: "s"), .set), (UInt8(ascii: "h"), .hash), (UInt8(ascii: "z"), .sortedSet),
        (UInt8(ascii: "x"), .expired), (UInt8(ascii: "e"), .evicted), (UInt8(ascii: "t"), .stream),
        (UInt8(ascii: "d"), .module), (UInt8(ascii: "a"), .array), (UInt8(ascii: "n"), .newKey),
        (UInt8(ascii: "o"), .overwritten),
        (UInt8(ascii: "c"), .typeChanged), (UInt8(ascii: "K"), .keyspaceChannel),
        (UInt8(ascii: "E"), .keyeventChannel), (UInt8(ascii: "m"), .miss), (UInt8(ascii: "S"), .subkeyspaceChannel),
        (UInt8(ascii: "T"), .subkeyeventChannel), (UInt8(ascii: "I"), .subkeyspaceItemChannel),
        (UInt8(ascii: "V"), .subkeyspaceEventChannel),
    ]

    /// Creates the events that `letters` name; nil if a letter is unknown.
    public init?(letters text: [UInt8]) {
        self = []
        for letter in text {
            if letter == UInt8(ascii: "A") {
                formUnion(.all)
            } else if let known = Self.letters.first(where: { $0.letter == letter }) {
                formUnion(known.event)
            } else {
                return nil
            }
        }
        // For servers without arrays, the other classes together are `A`.
        if isSuperset(of: Self.all.subtracting(.array)) { insert(.array) }
    }

    /// The letters in the order in which Redis shows them. Unlike Redis, this keeps `n`, `o` and `c` next to an `A`.
    public var letters: [UInt8] {
        let isComplete = isSuperset(of: .all)
        let single = Self.letters.filter { contains($0.event) && !(isComplete && Self.all.contains($0.event)) }
        return (isComplete ? [UInt8(ascii: "A")] : []) + single.map(\.letter)
    }
}

/// A number of bytes, or a percentage of `maxmemory`.
public enum MemoryOrPercent: Equatable, Sendable {
    case bytes(Int)
    case percent(Int)

    /// Returns the limit in bytes. A percentage refers to `maxMemory`. The result 0 means no limit.
    public func bytes(of maxMemory: Int) -> Int {
        switch self {
        case .bytes(let bytes): bytes
        // Dividing first avoids an overflow. The result need not be exact.
        case .percent(let percent): maxMemory / 100 * percent
        }
    }
}

/// The codecs are values of Valkey 9.2. All of them mean `yes`, so that every server can read the files.
public enum DumpCompression: String, Choice { case yes, no, lzf, lz4, zstd }

/// The classes of clients with separate output limits.
public enum ClientClass: Int, CaseIterable, Sendable {
    case normal, replica, pubsub

    /// The name in CONFIG GET. Tools expect the old name of replicas.
    var shownName: String { self == .replica ? "slave" : writtenName }

    /// The name in a configuration file.
    var writtenName: String {
        switch self {
        case .normal: "normal"
        case .replica: "replica"
        case .pubsub: "pubsub"
        }
    }

    init?(name: [UInt8]) {
        switch lowercased(name) {
        case "normal": self = .normal
        case "replica", "slave": self = .replica
        case "pubsub": self = .pubsub
        default: return nil
        }
    }
}

/// The limits of unsent output at which a client is disconnected; 0 means no limit.
public struct OutputBufferLimit: Equatable, Sendable {
    public var hardBytes: Int
    public var softBytes: Int
    /// The time for which the soft limit may be exceeded.
    public var softSeconds: Int

    public init(hardBytes: Int, softBytes: Int, softSeconds: Int) {
        self.hardBytes = hardBytes
        self.softBytes = softBytes
        self.softSeconds = softSeconds
    }
}

/// The output limits of all client classes.
public struct OutputBufferLimits: Equatable, Sendable {
    private var normal = OutputBufferLimit(hardBytes: 0, softBytes: 0, softSeconds: 0)
    private var replica = OutputBufferLimit(hardBytes: 256 << 20, softBytes: 64 << 20, softSeconds: 60)
    private var pubsub = OutputBufferLimit(hardBytes: 32 << 20, softBytes: 8 << 20, softSeconds: 60)

    public init() {}

    public subscript(clientClass: ClientClass) -> OutputBufferLimit {
        get {
            switch clientClass {
            case .normal: normal
            case .replica: replica
            case .pubsub: pubsub
            }
        }
        set {
            switch clientClass {
            case .normal: normal = newValue
            case .replica: replica = newValue
            case .pubsub: pubsub = newValue
            }
        }
    }
}

/// A condition for an automatic save: at least `changes` changes, and more than `seconds`, since the last save.
public struct SavePoint: Equatable, Sendable {
    public var seconds: Int
    public var changes: Int

    public init(seconds: Int, changes: Int) {
        self.seconds = seconds
        self.changes = changes
    }
}

/// The address of the primary that this server replicates (`replicaof`).
public struct PrimaryAddress: Equatable, Sendable {
    public var host: String
    public var port: Int

    public init(host: String, port: Int) {
        self.host = host
        self.port = port
    }
}

/// The channels that new users and selectors may use.
public enum DefaultChannels: String, Choice {
    case all = "allchannels"
    case nothing = "resetchannels"
}

/// The version of Redis whose replies the server gives where versions differ.
public enum CompatibleVersion: String, Choice {
    case redis70 = "7.0"
    case redis72 = "7.2"
    case redis88 = "8.8"

    /// The version in INFO and HELLO. Clients choose features by it.
    public var text: String {
        switch self {
        case .redis70: "7.0.15"
        case .redis72: "7.2.4"
        case .redis88: "8.8.0"
        }
    }

    /// The default of `rdb-min-version`.
    var dumpVersion: DumpVersion { self == .redis88 ? .redis88 : .redis7 }
}

/// A `rename-command` line. An empty new name removes the command.
public struct RenamedCommand: Equatable, Sendable {
    public var from: String
    public var to: String

    public init(from: String, to: String) {
        self.from = from
        self.to = to
    }
}
