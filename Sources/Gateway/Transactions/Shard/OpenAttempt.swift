// A shard keeps the locked keys, the drafts and the effects of a script across shards between its calls.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol

/// Memory: its `Participant` owns it, and must free the drafts. Thread: the worker's.
final class OpenAttempt {
    let id: TransactionID
    let drafts = Drafts()
    var callCount = 0
    /// Whether a call has used keys of a cache, whose last changes the vote must then wait for.
    var hasUsedCaches = false
    /// The partitions of all locked keys.
    private(set) var partitions = PartitionSet.none
    private(set) var wholeDatabases = DatabaseMask()
    private(set) var keys: [KeyName] = []
    private var knownKeys: Set<KeyName> = []
    private var keyIDs: Set<UInt64> = []
    private var wholeSlots: Set<Int> = []
    private var recorded = CallEffects()
    /// The removals of keys that had expired, but had to stay.
    private var expiries: [CallEffects.Change] = []
    private var recordedByteCount = 0

    init(_ id: TransactionID) { self.id = id }

    var coversShard: Bool { !wholeDatabases.isEmpty }
    var hasChanges: Bool { !recorded.changes.isEmpty }
    var hasMessages: Bool { !recorded.messages.isEmpty }
    var byteCount: Int { recordedByteCount + drafts.byteCount + 256 * keys.count }

    var effects: CallEffects {
        let changes = hasChanges && !expiries.isEmpty ? expiries + recorded.changes : recorded.changes
        return CallEffects(changes: changes, messages: recorded.messages, accesses: drafts.accesses)
    }

    // MARK: Locks

    /// Returns those of `locks` that the attempt does not have yet.
    func lacking(_ locks: LockSet) -> LockSet {
        var lacking = locks.filter(keys: { !keyIDs.contains($0) }, slots: { !wholeSlots.contains($0) })
        lacking.wholeDatabases.subtract(wholeDatabases)
        return lacking
    }

    /// Notes that the attempt has got the locks of `work`, and removes those of its keys that have expired at `time`.
    ///
    /// - Returns: false if a key that was alive at that time has expired before it got its lock.
    func didLock(_ work: ShardWork, at time: Int64, _ shard: ShardAccess) -> Bool {
        keyIDs.formUnion(work.locks.ids)
        wholeSlots.formUnion(work.locks.wholeSlots)
        wholeDatabases.formUnion(work.locks.wholeDatabases)
        partitions.formUnion(work.partitions)
        var isConsistent = true
        for name in work.keys {
            if add(name), !wholeDatabases.contains(DatabaseMask(name.database)), shard.mayHaveExpired(name, since: time)
            {
                isConsistent = false
            }
            guard !shard.removeIfExpired(name, at: time, drafts) else { continue }
            expiries.append(CallEffects.Change(command: ShardCommand(removing: name), readers: .all))
        }
        return isConsistent
    }

    /// Returns the keys with drafts in some slots. A command may use them without naming them, as TS.ADD does.
    func companions(in slots: [Int], _ shard: ShardAccess) -> [KeyName] {
        var names: [KeyName] = []
        if !slots.isEmpty, shard.partitions.mayHaveCompanions {
            drafts.forEachKey { if slots.contains($0.slot) { names.append(KeyName($0.bytes.array, in: $1)) } }
        }
        for name in names { _ = add(name) }
        return names
    }

    private func add(_ name: KeyName) -> Bool {
        guard knownKeys.insert(name).inserted else { return false }
        keys.append(name)
        assert(keys.count == knownKeys.count)
        return true
    }

    // MARK: Effects

    /// - Parameter request: an array of strings in RESP.
    func record(_ request: Bytes, in database: Int, for readers: Effects.Readers) {
        let words = ArgumentVector(capacity: 8)
        request.forEachElement { words.append($0.string) }
        let owned = withExtendedLifetime(words) { OwnedArguments(copying: words.slice(from: 0, count: words.count)) }
        recorded.changes.append(
            CallEffects.Change(command: ShardCommand(index: 0, database: database, words: owned), readers: readers)
        )
        recordedByteCount += request.count + 16 * words.count + 96
    }

    func record(_ messages: [HeldMessage]) {
        recorded.messages += messages
        for held in messages {
            recordedByteCount += held.publication.channel.count + held.publication.message.count + 96
        }
    }
}

extension ShardCommand {
    init(removing key: KeyName) {
        self.init(index: 0, database: key.database, words: OwnedArguments([Array("DEL".utf8), key.bytes]))
    }
}
