// The input and the outcome of a `TransactionCoordinator`.

public import ApusCluster
public import ApusCommands
internal import ApusEngine
public import ApusProtocol

/// The commands of a MULTI, or a single one. Each has a valid number of arguments.
public struct TransactionRequest {
    let commands: [(command: Command, words: OwnedArguments)]
    /// Whether the commands are those of a MULTI.
    let isQueued: Bool
    let database: Int
    let databaseCount: Int
    let writes: Bool
    /// The flags of all commands together.
    let flags: CommandFlags
    /// Whether the outcome may be `fitsOneShard`.
    private(set) var mayReturnToShard = false

    public init(
        _ commands: [(command: Command, words: OwnedArguments)],
        isQueued: Bool = false,
        in database: Int,
        of databaseCount: Int
    ) {
        self.commands = commands
        self.isQueued = isQueued
        self.database = database
        self.databaseCount = databaseCount
        writes = commands.contains { $0.command.mayChangeAnything }
        flags = commands.reduce([]) { $0.union($1.command.flags) }
    }

    /// Whether it is a batch of a standby, whose source has run the commands already.
    var isBatch: Bool { commands.first?.command.traits.contains(.beginsBatch) == true }

    /// Whether the names of the keys decide their shards, as they do not in a single-shard database.
    func suitsHashTags(under placement: Placement) -> Bool {
        guard placement != .spread else { return true }
        var (selected, areSpread) = (database, placement.slot(ofDatabase: database) == nil)
        for (command, words) in commands {
            command.forEachKey(in: words.arguments, selected: selected, databaseCount: databaseCount) { _, database in
                areSpread = areSpread && placement.slot(ofDatabase: database) == nil
            }
            selected = command.database(after: words.arguments, selected: selected, of: databaseCount)
        }
        return areSpread
    }

    /// Notes that no shard has tried the request, so that its scripts may not need this path.
    package mutating func allowReturnToShard() {
        mayReturnToShard =
            flags.contains(.runsScript)
            && commands.allSatisfy { $0.command.canBeUndone && !$0.command.usesWholeKeyspace($0.words.arguments) }
            // In another database, a declared key may lie on another shard.
            && !commands.contains { $0.command.traits.contains(.selectsDatabase) || $0.command.usesOtherDatabases }
    }
}

public enum TransactionOutcome: Sendable {
    /// The reply of each command was written. A script that empties database 0 must also remove the indexes.
    case done(database: Int, writtenNodes: [NodeID], hasEmptiedIndexes: Bool = false)
    // In the next six cases, nothing has changed.
    /// A script has worked long on the shard of its keys, which should run it instead.
    case fitsOneShard
    /// A watched key has changed, or a condition of EXEC fails.
    case brokenWatch
    /// The error of a node.
    case refused(String)
    /// The copy limit or the version of a member stands against it. The text is an error.
    case unsupported(String)
    case timeout(reason: String)
    /// Waiting for a node is useless.
    case unreachable(reason: String)
    /// It is whole or absent.
    case unknown(reason: String)
    /// It is or will be whole.
    case repliesLost(reason: String, database: Int)
}

/// The state that the coordinators of one worker share.
public final class CoordinatorContext {
    public var timeoutMilliseconds: Int64 = 30_000
    public var copyByteLimit = 16 << 20
    /// The attempts after the first.
    public var retryCount = 0
    var terms: [NodeID: HomeTerm] = [:]
    var scripts = ScriptPool()
    package let earlyCommits = EarlyCommits()
    private let origin: UInt64
    private var attemptCount: UInt64 = 0

    /// - Parameter origin: a number that no other worker of any run has.
    public init(origin: UInt64) { self.origin = origin }

    /// The slot map has changed, and with it probably the terms of all homes.
    public func forgetTerms() { terms = [:] }

    /// Called about ten times per second.
    public func tick() { scripts.tick() }

    /// The memory of the Lua states for scripts across shards. This memory has a budget of its own, and evicts no key.
    package var luaByteCounts: (running: Int, idle: Int) { (scripts.queue.byteCount, scripts.idleByteCount) }

    /// Steps and conflicts may take a second, even if the timeout for a primary is shorter.
    var patienceMilliseconds: Int64 { max(timeoutMilliseconds, 1000) }

    /// - Parameter suitsHashTags: see `TransactionRequest.suitsHashTags`.
    func copyLimitOutcome(suitsHashTags: Bool) -> TransactionOutcome {
        .unsupported(
            "ERR The command needs more than \(copyByteLimit) bytes of values from other shards (gateway-copy-limit). "
                + (suitsHashTags
                    ? "Give its keys the same hash tag, or raise the limit"
                    : "Raise the limit, or copy the value with DUMP and RESTORE")
        )
    }

    func nextID() -> TransactionID {
        attemptCount += 1
        return TransactionID(origin: origin, number: attemptCount)
    }
}
