// Records the changes of a command as commands that make the same changes to a copy of the data.
//
// Replicas and the append-only file get these commands. Relative expiries become absolute times, and random choices are
// replaced by their results. If a command changes something but propagates nothing, its own arguments are recorded.

public import ApusKeyspace
public import ApusProtocol

/// The effects of one command or one transaction, in order.
///
/// Thread: the one that holds the locks of the partitions.
public final class Effects {
    /// The destinations of an effect: the append-only file, the replicas, or both.
    public struct Readers: OptionSet, Sendable {
        public let rawValue: UInt8
        public init(rawValue: UInt8) { self.rawValue = rawValue }

        public static let file = Readers(rawValue: 1 << 0)
        public static let replicas = Readers(rawValue: 1 << 1)
        public static let all: Readers = [.file, .replicas]
    }

    private struct Effect {
        let database: Int
        /// The position of the command in `text`.
        let bytes: Range<Int>
        let readers: Readers
        /// False for messages, records for the file, and the copies for moving slots.
        var isChange = true
    }

    /// The number of elements after which a body begins another command, if it records a whole collection.
    static let elementsPerCommand = 512

    private let text = ReplyBuffer(capacity: 256)
    private var effects: [Effect] = []
    /// The number of effects that remove an expired or evicted key or field.
    private var removalCount = 0
    /// Whether a command has results that another run might not have, as SPOP does.
    private var hasChosenResults = false
    /// The effects of the last command that has ended.
    private var lastCommand = 0..<0
    /// The number of words written for the current command.
    private var wordCount = 0
    /// Whether the running command has changed the data.
    var isChanged = false
    /// Whether the running command has recorded its effects itself.
    var areRecorded = false
    /// The destinations of the effects that are added from now on. A script can limit them with `redis.set_repl`.
    /// Removals of expired or evicted data ignore this limit.
    public var readers = Readers.all

    /// See `CommandTable.substitutes`. Readers look a recorded name up as they would that of a client.
    private let substitutes: [String: String]?

    public init(substitutes: [String: String]? = nil) { self.substitutes = substitutes }

    public var isEmpty: Bool { effects.isEmpty }

    /// Whether the effects must be replayed as one transaction. False for a single effect, and if all effects only
    /// remove expired or evicted data.
    public var areAtomic: Bool { effects.count > 1 && removalCount < effects.count }

    /// Whether all effects only remove expired or evicted data.
    public var areRemovals: Bool { removalCount == effects.count }

    public var databases: DatabaseMask { effects.reduce([]) { $0.union(DatabaseMask($1.database)) } }

    public var hasChange: Bool { effects.contains { $0.isChange } }

    /// Whether the commands would make the same changes again, on the same data and at the same time. A key that has
    /// expired counts against that, because it may still exist by the clock of another node.
    public var areRepeatable: Bool { !hasChosenResults && removalCount == 0 }

    /// The result of the running command depends on a setting or on the clock of this node.
    public func noteLocalResult() { hasChosenResults = true }

    /// Whether all readers get the same commands.
    public var areForAll: Bool { effects.allSatisfy { $0.readers == .all } }

    /// Whether a script has kept a change from the replicas with `redis.set_repl`.
    public var hidesChange: Bool { effects.contains { $0.isChange && !$0.readers.contains(.replicas) } }

    /// The only command, if there is exactly one and all readers get it. This is the usual case.
    public var singleCommand: (database: Int, bytes: Bytes)? {
        guard effects.count == 1, effects[0].readers == .all else { return nil }
        return (effects[0].database, text.bytes(since: 0)[effects[0].bytes])
    }

    /// Calls `body` with each command as a RESP array, and with its database.
    ///
    /// - Parameter readers: leaves out the commands that one of these readers must not get.
    public func forEach(for readers: Readers = [], _ body: (_ database: Int, _ command: Bytes) -> Void) {
        for effect in effects where effect.readers.isSuperset(of: readers) {
            body(effect.database, text.bytes(since: 0)[effect.bytes])
        }
    }

    public func forEachOfLastCommand(_ body: (_ database: Int, _ command: Bytes) -> Void) {
        for effect in effects[lastCommand] { body(effect.database, text.bytes(since: 0)[effect.bytes]) }
    }

    /// Removes those effects of the last command for which `isTaken` returns true. It must not add effects.
    public func takeOfLastCommand(where isTaken: (_ database: Int, _ command: Bytes) -> Bool) {
        let kept = effects[lastCommand].filter { !isTaken($0.database, text.bytes(since: 0)[$0.bytes]) }
        guard kept.count < lastCommand.count else { return }
        effects.replaceSubrange(lastCommand, with: kept)
        // Some may have been removals. Too low a count only encloses the effects in a transaction.
        lastCommand = lastCommand.lowerBound..<lastCommand.lowerBound + kept.count
        removalCount = 0
    }

    public func removeAll() {
        lastCommand = 0..<0
        effects.removeAll(keepingCapacity: true)
        text.clear()
        (isChanged, areRecorded, hasChosenResults, removalCount) = (false, false, false, 0)
    }

    // MARK: Writing

    /// Adds a command.
    public func add<each Word: EffectWord>(_ name: StaticString, _ words: repeat each Word, in database: Int) {
        let start = begin(name)
        repeat add(each words)
        end(start, in: database)
    }

    /// Adds a command whose name is among its words.
    public func add(_ words: [[UInt8]], in database: Int) {
        let start = text.openArray()
        wordCount = 0
        for word in words { word.withBytes(add) }
        end(start, in: database)
    }

    /// Adds a command that only moving slots get.
    public func addForMoves<each Word: EffectWord>(_ name: StaticString, _ words: repeat each Word, in database: Int) {
        let start = begin(name)
        repeat add(each words)
        end(start, in: database, for: [])
        effects[effects.count - 1].isChange = false
    }

    /// Adds a PING that only the append-only file gets.
    public func addForFile(record: Bytes) {
        let start = begin("PING")
        add(record)
        end(start, in: 0, for: .file)
        effects[effects.count - 1].isChange = false
    }

    /// Adds the removal of an expired or evicted key, or of an expired field.
    func addRemoval<each Word: EffectWord>(_ name: StaticString, _ words: repeat each Word, in database: Int) {
        let start = begin(name)
        repeat add(each words)
        end(start, in: database, for: .all)
        removalCount += 1
    }

    /// Adds a command that publishes a message. The append-only file does not get it.
    func addMessage(_ name: StaticString, _ channel: Bytes, _ message: Bytes, in database: Int) {
        let start = begin(name)
        add(channel)
        add(message)
        end(start, in: database, for: readers.subtracting(.file))
        effects[effects.count - 1].isChange = false
    }

    /// Adds a word to the current command.
    func add(_ word: some EffectWord) {
        word.write(to: text)
        wordCount += 1
    }

    /// Begins a command and returns its offset in `text`.
    func begin(_ name: StaticString) -> Int {
        let start = text.openArray()
        if let substitute = substitutes?[name.description] { text.bulk(substitute) } else { text.bulk(name) }
        wordCount = 1
        return start
    }

    func end(_ start: Int, in database: Int, for readers: Readers? = nil) {
        text.closeArray(start, count: wordCount)
        effects.append(Effect(database: database, bytes: start..<text.mark, readers: readers ?? self.readers))
    }

    /// Adds a command about `key`. `body` adds the words after the key. If it adds none, no command is recorded.
    func add(_ name: StaticString, _ key: Key, in database: Int, _ body: () -> Void) {
        let start = begin(name)
        add(key)
        body()
        if wordCount > 2 { end(start, in: database) } else { text.rewind(to: start) }
    }

    /// Ends the running command. Records `arguments` as its effect if it has changed the data but recorded nothing.
    func conclude(_ arguments: Arguments, in database: Int, isDeterministic: Bool) {
        if areRecorded, !isDeterministic { hasChosenResults = true }
        if isChanged, !areRecorded {
            let start = text.mark
            text.array(arguments.count)
            for index in 0..<arguments.count { text.bulk(arguments[index]) }
            effects.append(Effect(database: database, bytes: start..<text.mark, readers: readers))
        }
        isChanged = false
        areRecorded = false
        lastCommand = lastCommand.upperBound..<effects.count
    }
}

/// A value that can be a word of a recorded command.
public protocol EffectWord {
    func write(to text: ReplyBuffer)
}

extension Bytes: EffectWord { public func write(to text: ReplyBuffer) { text.bulk(self) } }
extension Key: EffectWord { public func write(to text: ReplyBuffer) { text.bulk(bytes) } }
extension String: EffectWord { public func write(to text: ReplyBuffer) { text.bulk(self) } }
extension Int: EffectWord { public func write(to text: ReplyBuffer) { text.bulk(Int64(self)) } }
extension Int64: EffectWord { public func write(to text: ReplyBuffer) { text.bulk(self) } }
extension StringValue: EffectWord { public func write(to text: ReplyBuffer) { text.bulk(self) } }
extension StreamID: EffectWord { public func write(to text: ReplyBuffer) { text.bulk(self) } }

// MARK: - For command bodies

extension Call {
    /// Whether changes are recorded.
    @inline(__always)
    public var isRecorded: Bool { effects != nil }

    /// Records a command for replicas and the append-only file, in place of the running command. A body may record
    /// several commands.
    @inline(__always)
    public func propagate<each Word: EffectWord>(_ name: StaticString, _ words: repeat each Word) {
        guard let effects = effectsToRecord() else { return }
        effects.add(name, repeat each words, in: database)
    }

    /// Records a command about `key` whose other words `body` adds. If `body` adds none, no command is recorded. `body`
    /// always runs, even if changes are not recorded, and must not look up keys.
    @inline(__always)
    public func propagating(_ name: StaticString, _ key: Key, _ body: (EffectWriter) -> Void) {
        guard let effects = effectsToRecord() else { return body(EffectWriter(effects: nil)) }
        effects.add(name, key, in: database) { body(EffectWriter(effects: effects)) }
    }

    /// Whether a move from the first key to the second must be recorded as two commands, because their slots may move
    /// apart. Otherwise such a move would get both collections again.
    var recordsMoveInHalves: Bool { isRecorded && isClusterEnabled && key(1).slot != key(2).slot }

    /// The argument of a PING which says that the next command only moves a key within the cluster.
    public static var moveRecord: String { "apus-moved" }

    /// Tells the readers of the archive that the next recorded command is no change of the cluster's data.
    public func propagateMove() { if host.isArchived { propagate("PING", Self.moveRecord) } }

    /// Prevents the arguments of the running command from being recorded as its effect.
    public func propagateNothingElse() { _ = effectsToRecord() }

    @inline(__always)
    private func effectsToRecord() -> Effects? {
        guard let effects else { return nil }
        effects.areRecorded = true
        mustHandleWaits = true
        return effects
    }

    /// Records that `key` now holds the string `value` and expires according to `rule`. Records DEL if that time has
    /// passed.
    func propagateString(_ key: Key, _ value: Bytes, _ rule: ExpiryRule) {
        switch rule {
        case .discard: propagate("SET", key, value)
        case .keep: propagate("SET", key, value, "KEEPTTL")
        case .at(let time) where time < keyspace(of: key).now && keyspace(of: key).lazyExpiry != .ignore:
            propagate("DEL", key)
        case .at(let time): propagate("SET", key, value, "PXAT", time)
        }
    }

    /// Records that a message was published. `name` is PUBLISH or SPUBLISH.
    public func propagateMessage(_ name: StaticString, _ channel: Bytes, _ message: Bytes) {
        effectsToRecord()?.addMessage(name, channel, message, in: database)
    }

    // MARK: For the executor

    /// Records the running command itself if it has changed data but propagated nothing. Its arguments must still be
    /// valid.
    public func concludeEffects() {
        effects?.conclude(arguments, in: database, isDeterministic: command.traits.contains(.isDeterministic))
    }

    /// Records that a key has expired or was evicted.
    public func propagateRemoval(of key: Bytes, in database: Int) {
        effects?.addRemoval("DEL", key, in: database)
        mustHandleWaits = true
    }

    /// Records that a field of the hash or a member of the set at `key` has expired.
    public func propagateRemoval(of field: Bytes, from key: Bytes, _ type: ValueType, in database: Int) {
        effects?.addRemoval(type == .hash ? "HDEL" : "SREM", key, field, in: database)
        mustHandleWaits = true
    }
}

/// Adds words to a recorded command. Does nothing while changes are not recorded.
public struct EffectWriter {
    fileprivate let effects: Effects?

    public func add(_ word: some EffectWord) { effects?.add(word) }
}
