// A running command, with its arguments, locked keyspaces and reply.

public import ApusKeyspace
public import ApusPersistence
public import ApusProtocol

/// The functions that a call needs from its worker, apart from access to keys.
public protocol CallHost: AnyObject {
    /// Adds an item to the stream of the key's partition. `Call` requests this only while `isObserved` is true.
    func report(_ kind: KeyChange.Kind, of key: Key, database: Int)
    /// Observers have joined or left the locked keyspaces.
    func keyspaceObserversDidChange()
    /// All keys of a database are being removed or exchanged; those of all databases if `database` is nil.
    func databaseDidChange(_ database: Int?)
    /// FLUSHALL is about to remove all keys.
    func willFlushAll()
    /// FLUSHDB has removed all keys of a database; FLUSHALL those of all databases if `database` is nil.
    func didFlush(_ database: Int?)
    /// Whether the node runs in cluster mode.
    var isClusterEnabled: Bool { get }
    /// Whether the command comes from a client of the gateway.
    var isRouted: Bool { get }
    /// Nil if the client may use all databases.
    var selectableDatabaseCount: Int? { get }
    func presence(ofSlot slot: Int) -> SlotPresence
    /// Whether a command that reaches beyond its keys may use keys of other slots.
    var mayUseAnySlot: Bool { get }
    /// Whether the user's ACL rules let the command read every key, as SORT with BY or GET requires.
    var mayReadAllKeys: Bool { get }
    /// Whether `compatible-version` is 7.0.
    var followsRedis70: Bool { get }
    /// Whether `compatible-version` is 8.8, and the command comes from a client. A primary or a file may use forms that
    /// Redis refuses.
    var followsRedis88: Bool { get }
    /// The maximum length of a string in bytes (`proto-max-bulk-len`).
    var longestString: Int { get }
    /// Whether the command may wait for keys.
    var mayWait: Bool { get }
    /// Whether the command may move to a thread of its own if it takes long.
    var mayLeaveWorker: Bool { get }
    /// Whether a script has called the command.
    var isInScript: Bool { get }
    /// Whether the command comes from a primary or a file. Its origin has checked and run it, and may have rewritten it
    /// into a form that clients cannot send.
    var isReplaying: Bool { get }
    /// Whether a replayed command may come from Redis. It then has the meaning that it has there.
    ///
    /// Apus records only forms that mean the same to both, but version 1.1.0 did not.
    var isReplayingRedis: Bool { get }
    /// Whether the recorded changes go into an archive.
    var isArchived: Bool { get }
    /// Whether the commands of the primary are running.
    var isFollowing: Bool { get }
    /// Whether the primary has sent the command because it has changed data there.
    var hasChangedPrimary: Bool { get }
    /// Whether the primary may be Redis 8.12, which can create the missing parents of a JSON path.
    var primaryMayCreatePaths: Bool { get }
    /// Whether a member of the cluster runs Apus 1.1 or 1.2.
    var hasOlderMember: Bool { get }
    /// The rules by which RESTORE accepts payloads.
    var payloadRules: RDBReadingRules { get }
    /// The RDB version in which DUMP and MIGRATE write payloads.
    var payloadVersion: RDBVersion { get }
    /// The bytes that RESTORE may give to a key that moves here from another node of the cluster; nil for no limit.
    func roomForMoved(_ key: Key) -> Int?
    /// Whether such a key may exceed that room by so much, because values will become cold for it. It then evicts nothing.
    func borrowRoom(_ byteCount: Int, canBecomeCold: Bool) -> Bool
    /// The buffer that may contain the arguments. A huge string can take its block.
    var input: InputBuffer? { get }
    /// Nil if queries have no limit.
    var queryMemory: QueryMemory? { get }
    /// Writes a line to the log.
    func report(_ text: String)
    /// Replies with a long string, and may send it at once instead of copying it. The command must neither fail nor add
    /// to the reply afterwards.
    func reply(long string: Bytes, to reply: ReplyBuffer)
}

extension CallHost {
    public var isRouted: Bool { false }
    public var selectableDatabaseCount: Int? { nil }
    public func presence(ofSlot slot: Int) -> SlotPresence { .served }
    public var isInScript: Bool { false }
    public var isReplaying: Bool { false }
    public var isReplayingRedis: Bool { false }
    public var isArchived: Bool { false }
    public var isFollowing: Bool { false }
    public var hasChangedPrimary: Bool { false }
    public var primaryMayCreatePaths: Bool { false }
    public var hasOlderMember: Bool { false }
    public var payloadRules: RDBReadingRules { RDBReadingRules() }
    public var payloadVersion: RDBVersion { .redis7 }
    public func roomForMoved(_ key: Key) -> Int? { nil }
    public func borrowRoom(_ byteCount: Int, canBecomeCold: Bool) -> Bool { false }
    public var input: InputBuffer? { nil }
    public var queryMemory: QueryMemory? { nil }
    public func report(_ text: String) {}
    public func reply(long string: Bytes, to reply: ReplyBuffer) { reply.bulk(string) }
    public var mayUseAnySlot: Bool { !isClusterEnabled }
    public var mayReadAllKeys: Bool { true }
    public var followsRedis70: Bool { false }
    public var followsRedis88: Bool { false }
    public func keyspaceObserversDidChange() {}
}

/// A running command. A worker reuses one object for its commands. A long command that moves to a thread of its own
/// gets a separate object.
///
/// Thread: the one that runs the command. A command's body must not keep the call or anything borrowed from it.
public final class Call {
    public var arguments: Arguments
    /// The running command. The reference is unowned because the command table keeps the command alive.
    @safe public unowned(unsafe) var command: Command
    public let reply: ReplyBuffer
    let partitions: Partitions
    /// The partitions that are locked for the command.
    public var hold: Hold
    /// The time in Unix milliseconds. It does not change while a command runs.
    public var now: Int64 = 0
    public var database = 0
    /// The number of changes to the data, for `rdb_changes_since_last_save`.
    public internal(set) var changeCount = 0
    /// The numbers of lookups by `read` and `peek` that have found the key (hits) or not (misses).
    public private(set) var hitCount: Int64 = 0
    public private(set) var missCount: Int64 = 0
    private var reportsMisses = true
    /// Whether lookups count as accesses. CLIENT NO-TOUCH turns this off.
    public var notesAccess = true
    /// Whether changes must be reported, for example because clients watch, track or wait for keys, changes are
    /// recorded, or key events are published.
    public var isObserved = false
    /// Whether events may be published that cost extra work: those about replaced values and about hash fields. It
    /// may be outdated unless `isObserved` is true.
    public var reportsDetails = false
    /// The changes since the executor last recorded them; nil while changes are not recorded.
    public var effects: Effects?
    /// Set while the command runs for a script across shards.
    package var drafts: Drafts?
    package var patternValues: PatternValues?
    /// The keys that the last command wants to wait for. The executor resets it to nil.
    public var waitRequest: WaitRequest?
    /// Whether the executor has more to do after the command's body, such as blocking the client, serving other blocked
    /// clients, or recording effects.
    public var mustHandleWaits = false
    /// Whether the body has ended early because it would take long.
    public var takesLong = false
    @safe public private(set) unowned(unsafe) var host: any CallHost

    /// The first keys of the next requests. They are hashed once, for both the prefetch and the lookup.
    public let preparedKeys = KeyBatch()
    /// The keys that `locateKeys` has hashed last. They must be removed before the memory of their request is reused.
    public let locatedKeys = KeyBatch()
    /// The index of the running request's first key in `preparedKeys`.
    @usableFromInline var preparedKey = KeyBatch.Index.none
    /// Keys of the running command that `forEachKey` hashes together.
    private let ownKeys = KeyBatch()
    private let noArguments = ArgumentVector(capacity: 1)

    /// - Parameter command: a placeholder for the property `command` until the first command runs.
    public init(partitions: Partitions, reply: ReplyBuffer, idle command: Command) {
        self.partitions = partitions
        hold = partitions.emptyHold
        self.reply = reply
        self.command = command
        host = UnconnectedHost.only
        arguments = noArguments.slice(from: 0, count: 0)
    }

    /// Sets the host. Must be called before a command runs.
    public func connect(to host: any CallHost) { self.host = host }

    /// Runs `command`. If it throws an error other than `takesLong`, replies with this error.
    ///
    /// - Parameter preparedKey: the index of the command's first key in `preparedKeys`, or `.none`.
    @inlinable @inline(__always)
    public func run(_ command: Command, _ arguments: Arguments, preparedKey: KeyBatch.Index = .none) {
        self.command = command
        self.arguments = arguments
        self.preparedKey = preparedKey
        do { try command.body(self) } catch { refuse(error) }
    }

    /// Restores the call after it has run other commands, as in EXEC.
    public func restore(_ command: Command, _ arguments: Arguments) {
        self.command = command
        self.arguments = arguments
        preparedKey = .none
    }

    @usableFromInline @inline(never)
    func refuse(_ error: CommandError) {
        if case .takesLong = error {
            (takesLong, mustHandleWaits) = (true, true)
        } else {
            reply.error(error, of: command, with: arguments)
        }
    }

    /// Announces that the body will visit `elementCount` elements, or do as much other work.
    ///
    /// If the count exceeds `longVisit` and the host allows it, this throws `takesLong`, and the command runs again on
    /// a thread of its own. So the body must not have changed anything yet.
    public func prepareToVisit(_ elementCount: Int) throws(CommandError) {
        if elementCount > Self.longVisit, host.mayLeaveWorker { throw .takesLong }
    }

    /// Announces that the body will copy the value of `entry`. If that takes long and the host allows it, the command
    /// runs again on a thread of its own, as with `prepareToVisit`.
    func prepareToCopy(_ entry: Entry, of key: Key) throws(CommandError) {
        if keyspace(of: key).takesLongToCopy(entry), host.mayLeaveWorker { throw .takesLong }
    }

    /// The number of elements that a command can visit in about a millisecond.
    public static let longVisit = 16_384

    /// Whether the node runs in cluster mode.
    public var isClusterEnabled: Bool { host.isClusterEnabled }
    /// The maximum length of a string in bytes. Another node may have another one.
    public var longestString: Int {
        effects?.noteLocalResult()
        return host.longestString
    }

    /// Whether a string may have so many bytes. No node has a limit below a megabyte.
    func allowsString(byteCount: Int) -> Bool { byteCount <= 1 << 20 || byteCount <= longestString }

    /// Whether `compatible-version` is 7.0, which selects some replies of Redis 7.0 that later versions have changed.
    public var followsRedis70: Bool { host.followsRedis70 }
    /// Whether `compatible-version` is 8.8, which selects the behaviour of Redis where it differs from Valkey. It is
    /// false on the thread of a long command.
    public var followsRedis88: Bool { host.followsRedis88 }

    // MARK: Keys

    /// Returns the argument at `index` as a key.
    @inline(__always)
    public func key(_ index: Int) -> Key {
        let bytes = arguments[index]
        // If the prepared key has the address of this argument, it is the same key, and its hash can be reused.
        if let key = preparedKeys[preparedKey], unsafe key.bytes.base == bytes.base { return key }
        return partitions.key(bytes, in: database)
    }

    /// Calls `visit` with every `step`th argument in `range` as a key. Keys are hashed and prefetched in batches, so
    /// that their memory accesses overlap.
    @inline(__always)
    func forEachKey(in range: Range<Int>, step: Int = 1, _ visit: (Key, Int) -> Void) {
        if locatedKeys.consists(of: arguments, at: stride(from: range.lowerBound, to: range.upperBound, by: step)) {
            partitions.prefetchEntries(of: locatedKeys, in: database, areHeld: true)
            for position in 0..<locatedKeys.count { visit(locatedKeys[position], range.lowerBound + position * step) }
            return
        }
        var start = range.lowerBound
        while start < range.upperBound {
            let end = min(range.upperBound, start + KeyBatch.capacity * step)
            ownKeys.removeAll()
            for index in stride(from: start, to: end, by: step) { _ = ownKeys.append(arguments[index]) }
            partitions.prepare(ownKeys, in: database, areHeld: true)
            for position in 0..<ownKeys.count { visit(ownKeys[position], start + position * step) }
            start = end
        }
    }

    /// Returns the partitions of a command with a few keys at fixed positions; nil for other commands. `forEachKey`
    /// then need not hash the keys again.
    public func locateKeys(of command: Command, _ arguments: Arguments) -> PartitionSet? {
        guard case .keys = command.scope, command.keyRange.isComplete, !command.usesOtherDatabases,
            arguments.count <= KeyBatch.capacity
        else {
            return nil
        }
        locatedKeys.removeAll()
        command.forEachKey(in: arguments) { _ = locatedKeys.append(arguments[$0]) }
        return partitions.locate(locatedKeys, in: database)
    }

    /// Returns `bytes` as a key. They need not be an argument.
    public func key(of bytes: Bytes) -> Key { partitions.key(bytes, in: database) }
    public func key(of bytes: Bytes, in database: Int) -> Key { partitions.key(bytes, in: database) }

    /// The slot of all keys of the selected database; nil if that is spread.
    public var databaseSlot: Int? { isClusterEnabled ? partitions.placement.slot(ofDatabase: database) : nil }

    /// Returns the keyspace of `key`.
    @inline(__always)
    public func keyspace(of key: Key) -> Keyspace { hold.keyspace(ofSlot: key.slot) }

    /// Calls `body` with the keyspace of `key`. Unlike `keyspace(of:)`, this avoids a retain and a release.
    @inline(__always)
    func withKeyspace<Result>(of key: Key, _ body: (Keyspace) -> Result) -> Result {
        hold.withKeyspace(ofSlot: key.slot, body)
    }

    /// Returns the keyspace with the keys of `slot`.
    public func keyspace(ofSlot slot: Int) -> Keyspace { hold.keyspace(ofSlot: slot) }

    /// All locked keyspaces, for commands that do not concern a single key.
    public var keyspaces: [Keyspace] { hold.all }

    /// Any locked keyspace, for values without a key and for settings that all keyspaces share.
    public var keyspace: Keyspace { hold.any }

    public var databaseCount: Int { partitions.databaseCount }
    /// The databases that the client may name.
    public var selectableDatabaseCount: Int { host.selectableDatabaseCount ?? databaseCount }
    /// Whether the node is in cluster mode and has only one database. Commands that name another database are then
    /// refused with the errors of Redis Cluster.
    public var hasOneClusterDatabase: Bool { isClusterEnabled && selectableDatabaseCount == 1 && !host.isRouted }
    public var partitionCount: Int { partitions.count }

    /// Returns the entry of `key` for a command that reads, and counts a hit or a miss.
    @inline(__always)
    public func read(_ key: Key) -> Entry? {
        guard let entry = lookUp(key) else {
            missCount &+= 1
            if reportsMisses { notify(.miss, key) }
            return nil
        }
        hitCount &+= 1
        return entry
    }

    /// Like `read`, but for a command that does not read the value. The lookup does not count as an access.
    ///
    /// - Parameter reportsMiss: whether a missing key causes a `keymiss` notification.
    public func peek(_ key: Key, reportsMiss: Bool = true) -> Entry? {
        guard let entry = withKeyspace(of: key, { $0.lookUpKey(key, in: database) }) else {
            missCount &+= 1
            if reportsMiss, reportsMisses { notify(.miss, key) }
            return nil
        }
        hitCount &+= 1
        return entry
    }

    /// Returns the entry of `key` for a command that may change it.
    @inline(__always)
    public func lookUp(_ key: Key) -> Entry? {
        withKeyspace(of: key) { $0.lookUp(key, in: database, touching: notesAccess) }
    }

    /// Like `lookUp`, for a command that does not read the value.
    func lookUpKey(_ key: Key) -> Entry? {
        withKeyspace(of: key) { $0.lookUpKey(key, in: database, touching: notesAccess) }
    }

    /// Returns the type of the value of `key`; nil if the key does not exist. The lookup does not count as an access.
    ///
    /// - Parameter database: the database of the key; nil for the selected one.
    func type(of key: Key, database: Int? = nil) -> ValueType? {
        withKeyspace(of: key) { $0.lookUpKey(key, in: database ?? self.database)?.type }
    }

    /// Must precede a change whose result older nodes can neither copy nor hold.
    func requireUpgradedCluster() throws(CommandError) {
        guard host.hasOlderMember, !host.isReplaying else { return }
        throw .text("ERR All nodes of the cluster need Apus 1.3 for blessed keys and for set members that expire")
    }

    /// Sets `key` to the string `value`, replaces a value of any type, and reports the change.
    @inline(__always)
    public func set(_ key: Key, to value: Bytes, expiry: ExpiryRule = .discard) {
        if isObserved { return setAndReport(key, to: value, expiry: expiry) }
        withKeyspace(of: key) { _ = $0.set(key, in: database, to: value, expiry: expiry, from: host.input) }
        changeCount &+= 1
    }

    @inline(never)
    private func setAndReport(_ key: Key, to value: Bytes, expiry: ExpiryRule) {
        let former = reportsDetails ? type(of: key) : nil
        let isNew = withKeyspace(of: key) { $0.set(key, in: database, to: value, expiry: expiry, from: host.input) }
        notifyReplacement(of: former, by: .string, key)
        didChange(key, .string("set"), isNew: isNew)
        if case .at = expiry { notify(.expirySet, key) }
    }

    /// Sets `key` to the string of `number`, replaces a value of any type, and reports the change.
    @inline(__always)
    public func set(_ key: Key, to number: Int64, expiry: ExpiryRule = .discard, _ event: KeyEvent) {
        let isNew = withKeyspace(of: key) { $0.set(key, in: database, to: number, expiry: expiry) }
        didChange(key, event, isNew: isNew)
    }

    /// Unless `counts`, the reads of `body` are neither hits nor misses.
    @inline(__always)
    package func countingReads<Result>(_ counts: Bool, _ body: () -> Result) -> Result {
        let former = (hitCount, missCount, exchange(&reportsMisses, with: counts))
        defer { if !counts { (hitCount, missCount, reportsMisses) = former } }
        return body()
    }

    public func resetStatistics() { (hitCount, missCount) = (0, 0) }

    /// Adds to `changeCount` the changes of a command that has run on a thread of its own.
    public func addChanges(_ count: Int) { changeCount &+= count }

    // MARK: Arguments

    /// Returns the argument at `index` as a 64-bit integer.
    @inline(__always)
    public func integer(_ index: Int, orThrow error: CommandError = .notAnInteger) throws(CommandError) -> Int64 {
        guard let value = parseInteger(arguments[index]) else { throw error }
        return value
    }

    /// Returns the argument at `index` as a 32-bit integer, because Redis uses C's type `int` for some arguments.
    public func integer32(_ index: Int) throws(CommandError) -> Int {
        guard let value = Int32(exactly: try integer(index)) else { throw .notA32BitInteger }
        return Int(value)
    }

    /// Returns the argument at `index` as an integer. Throws `error` if it is outside `range`, and `otherwise` if it is
    /// not an integer.
    public func integer(
        _ index: Int,
        in range: ClosedRange<Int64>,
        orThrow error: CommandError = .valueOutOfRange,
        otherwise: CommandError = .notAnInteger
    ) throws(CommandError) -> Int {
        let value = try integer(index, orThrow: otherwise)
        guard range.contains(value) else { throw error }
        return Int(value)
    }

    /// Replies with the error of a subcommand that checks its number of arguments itself.
    public func replySubcommandSyntax() { refuse(.subcommandSyntax) }

    public func replyUnknownSubcommand() { Self.refuseSubcommand(in: arguments, of: command, reply) }

    /// Writes the error for a call of `container` whose second word names no subcommand.
    public static func refuseSubcommand(in arguments: Arguments, of container: Command, _ reply: ReplyBuffer) {
        let name = arguments[1][0..<min(128, arguments[1].count)]
        reply.error("ERR unknown subcommand '", quoting: name, "'. Try \(container.name.uppercased()) HELP.")
    }
}

/// The host of a call that is not connected yet.
private final class UnconnectedHost: CallHost, Sendable {
    static let only = UnconnectedHost()

    var isClusterEnabled: Bool { false }
    var longestString: Int { 0 }
    var mayWait: Bool { false }
    var mayLeaveWorker: Bool { false }
    func report(_ kind: KeyChange.Kind, of key: Key, database: Int) {}
    func databaseDidChange(_ database: Int?) {}
}

extension CallHost {
    public func willFlushAll() {}
    public func didFlush(_ database: Int?) {}
}
