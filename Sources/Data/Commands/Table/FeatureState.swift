// A feature's state for a whole node besides the values of keys, such as its indexes.

public import ApusPersistence

/// The encoded definitions that all members of a cluster share, by their names. Nil stands for a removed one.
public typealias SharedDefinitions = [[UInt8]: [UInt8]?]

/// A node has one instance. Thread: any. A `call` has locked all partitions, except in `tick`.
public protocol FeatureState: AnyObject, Sendable {
    /// The modules of Redis whose data outside of keys it reads.
    static var modules: [ModuleFormat] { get }
    /// Whether each shard has a copy of the data, which a new shard must get with its first slots.
    static var movesWithSlots: Bool { get }
    /// Returns commands that create the data, and do no harm if these exist already.
    static func commands(creating data: ModuleData) throws -> [[[UInt8]]]
    /// Like `commands(creating:)`, but leaves out the parts that cannot be used, and says why.
    static func usableCommands(creating data: ModuleData) -> (commands: [[[UInt8]]], problems: [String])

    init()

    /// The number of its indexes, for INFO.
    var definitionCount: Int { get }

    /// Returns what a file must contain; nil for nothing.
    func save() -> SavedState?
    /// - Parameter isStaged: whether the data belong to the staged databases.
    /// - Returns: why parts of the data cannot be used.
    func load(_ data: ModuleData, isStaged: Bool, _ call: Call) -> [String]
    /// Takes one of `SavedState.caches`, which may be outdated or damaged.
    func load(cache: [UInt8])
    /// Returns the reason for each definition that cannot be put into force.
    func adopt(_ shared: SharedDefinitions, _ call: Call) -> [[UInt8]: String]
    /// Returns the commands after which this node has the definitions of a cluster of which it is no member.
    func commands(adopting shared: SharedDefinitions) throws -> [[[UInt8]]]
    func handle(_ event: FeatureEvent, _ call: Call)
    /// Called about ten times per second on the first worker, between commands.
    func tick(_ call: Call)
}

extension FeatureState {
    public static var moduleNames: [String] { modules.map(\.name) }
    public static var movesWithSlots: Bool { false }

    public func commands(adopting shared: SharedDefinitions) throws -> [[[UInt8]]] { [] }

    public static func usableCommands(creating data: ModuleData) -> (commands: [[[UInt8]]], problems: [String]) {
        do { return (try commands(creating: data), []) } catch { return ([], ["\(error)"]) }
    }
}

public struct SavedState: Sendable {
    public let data: ModuleData
    /// Encode what takes long to derive from the keys. They run on the thread that writes the file.
    public let caches: [@Sendable () -> [UInt8]]

    public init(_ data: ModuleData, caches: [@Sendable () -> [UInt8]]) {
        self.data = data
        self.caches = caches
    }
}

public enum FeatureEvent: Sendable {
    /// Database 0 was emptied by a command, or before a file is loaded.
    case emptied
    /// The staged databases have replaced the others.
    case stagedAdopted
    case stagedDiscarded
}
