// Takes back all changes of keys since a moment, at a cost that follows the changes and not the sizes of the values.
//
// A value in a single block is copied before its first change, and so is a boxed one, whose copy shares its memory. Any
// other value gets a `Journal`. If a command removes or replaces such a value, it is set aside instead of being freed.

internal import ApusProtocol

/// A key in a database, with bytes of its own.
struct StoredKey: Hashable {
    let bytes: [UInt8]
    let keyHash: UInt64
    let slot: Int
    let database: Int

    init(_ key: Key, in database: Int) {
        bytes = key.bytes.array
        keyHash = key.hash
        slot = key.slot
        self.database = database
    }

    func withKey<Result>(_ body: (Key) -> Result) -> Result {
        bytes.withBytes { body(Key(bytes: $0, hash: keyHash, slot: slot)) }
    }

    func hash(into hasher: inout Hasher) { hasher.combine(keyHash) }
}

/// Thread: the one that has locked the partitions. They stay locked from the first `protect` until `commit` or
/// `rollBack`, after which the log can be used again.
public final class UndoLog {
    /// The state of a key before its first change.
    struct Original {
        enum Value {
            case absent
            /// The log owns the entry.
            case whole(Entry)
            case journaled(Journal)
        }

        let key: StoredKey
        @safe unowned(unsafe) let keyspace: Keyspace
        let value: Value
    }

    /// Up to so many keys are found without `indices`.
    private static let shortCount = 16

    private(set) var originals: [Original] = []
    private var indices: [StoredKey: Int] = [:]
    /// By the addresses of their values.
    private var journals: [UInt: Journal] = [:]

    public init() {}

    /// Must be called before a key is created, changed or removed. If the key has expired, it is removed for good.
    public func protect(_ key: Key, in database: Int, of keyspace: Keyspace) {
        let entry = keyspace.findKey(key, in: database, writing: true)?.entry
        guard index(of: key, in: database) == nil else {
            if let entry, let journal = journal(of: entry), journal.isDearerThanCopy() {
                keyspace.replaceByCopy(key, in: database)
            }
            return
        }
        let stored = StoredKey(key, in: database)
        guard let entry else { return add(stored, .absent, keyspace) }
        if let journal = Journal(of: entry, under: stored, in: keyspace) {
            return add(stored, .journaled(journal), keyspace)
        }
        add(stored, .whole(keyspace.copy(of: entry)), keyspace)
    }

    public func protects(_ key: Key, in database: Int) -> Bool { index(of: key, in: database) != nil }

    /// Keeps all changes.
    public func commit() {
        assert(isConsistent)
        for index in originals.indices { originals[index].keyspace.undoLog = nil }
        if journals.values.contains(where: \.mayShrink) { shrinkLists() }
        for original in originals {
            switch original.value {
            case .absent: break
            case .whole(let entry): original.keyspace.free(kept: entry)
            case .journaled(let journal): journal.freeValueIfSetAside()
            }
        }
        removeAll()
    }

    /// Gives all protected keys their former values, encodings and expiries.
    public func rollBack() {
        for original in originals {
            original.keyspace.takeOut(original.key).map { original.keyspace.free($0, lazily: true) }
        }
        restoreOriginals(recordingRedo: false)
    }

    // MARK: For drafts and values

    func journal(of entry: Entry) -> Journal? { journals.isEmpty ? nil : entry.address.flatMap { journals[$0] } }

    func original(of key: StoredKey) -> Original.Value? {
        key.withKey { index(of: $0, in: key.database) }.map { originals[$0].value }
    }

    /// Protects and removes a key, without a copy.
    func setAside(_ key: StoredKey, of keyspace: Keyspace) {
        guard let entry = keyspace.takeOut(key) else { return add(key, .absent, keyspace) }
        guard let journal = Journal(of: entry, under: key, in: keyspace) else {
            return add(key, .whole(entry), keyspace)
        }
        add(key, .journaled(journal), keyspace)
        keyspace.free(entry, lazily: true)
    }

    func restoreOriginals(recordingRedo: Bool) {
        assert(isConsistent)
        assert(originals.allSatisfy { $0.keyspace.storedEntry(of: $0.key) == nil }, "a key would have two entries")
        for original in originals {
            let (key, keyspace) = (original.key, original.keyspace)
            switch original.value {
            case .absent: break
            case .whole(let entry): keyspace.insert(kept: entry, as: key)
            case .journaled(let journal): journal.undo(in: keyspace, recordingRedo: recordingRedo)
            }
        }
        for original in originals { original.keyspace.undoLog = nil }
        removeAll()
    }

    /// Whether all keys can be found, and their partitions still report to this log.
    private var isConsistent: Bool {
        indices.count == (originals.count > Self.shortCount ? originals.count : 0)
            && originals.allSatisfy { $0.keyspace.undoLog === self && $0.keyspace.undoBytes >= 0 }
    }

    private func index(of key: Key, in database: Int) -> Int? {
        guard indices.isEmpty else { return indices[StoredKey(key, in: database)] }
        return originals.indices.first { index in
            originals[index].key.keyHash == key.hash && originals[index].key.database == database
                && originals[index].key.bytes.withBytes { $0.isEqual(to: key.bytes) }
        }
    }

    private func add(_ key: StoredKey, _ value: Original.Value, _ keyspace: Keyspace) {
        assert(keyspace.undoLog ?? self === self, "a partition has one undo log at a time")
        assert(original(of: key) == nil, "only the first state of a key is kept")
        keyspace.undoLog = self
        switch value {
        case .absent: break
        case .whole(let entry): keyspace.keep(entry, of: key.database)
        case .journaled(let journal):
            assert(journals[journal.address] == nil, "a value has one journal")
            journals[journal.address] = journal
        }
        originals.append(Original(key: key, keyspace: keyspace, value: value))
        guard originals.count > Self.shortCount else { return }
        for index in indices.count..<originals.count { indices[originals[index].key] = index }
    }

    /// A list keeps its encoding while it has a journal.
    private func shrinkLists() {
        for original in originals {
            let entry = original.keyspace.storedEntry(of: original.key)
            guard let entry, entry.encoding == .quicklist, journal(of: entry)?.mayShrink == true else { continue }
            original.keyspace.charge(original.key.database)
            ListValue(entry: entry, keyspace: original.keyspace).convertToListpackIfSmall()
        }
    }

    private func removeAll() {
        let isShort = indices.isEmpty
        originals.removeAll(keepingCapacity: isShort)
        if !journals.isEmpty { journals.removeAll(keepingCapacity: isShort) }
        if !isShort { indices = [:] }
    }
}

extension Keyspace {
    /// Returns the journal in which changes of the value must be noted before they happen.
    @inline(__always)
    func journal(of entry: Entry) -> Journal? { hasUndoLog ? findJournal(of: entry) : nil }

    @inline(never)
    private func findJournal(of entry: Entry) -> Journal? { undoLog?.journal(of: entry) }

    /// Removes the entry of a key, even if it has expired. The caller then owns it.
    func takeOut(_ key: StoredKey) -> Entry? {
        let place = key.withKey { storedPlace(of: $0, in: key.database) }
        return place.map { takeOut($0, slot: key.slot, in: key.database) }
    }

    func insert(_ entry: Entry, as key: StoredKey) { key.withKey { insert(entry, $0, in: key.database) } }

    /// Counts an entry that is in no table as a copy for undo. `database` must have paid for it.
    func keep(_ entry: Entry, of database: Int) {
        let byteCount = entry.usedBytes
        charge(database)
        memory.disown(byteCount)
        undoBytes += byteCount
    }

    func insert(kept entry: Entry, as key: StoredKey) {
        charge(key.database)
        stopKeeping(entry)
        insert(entry, as: key)
    }

    func free(kept entry: Entry) {
        stopKeeping(entry)
        free(entry, lazily: true)
    }

    private func stopKeeping(_ entry: Entry) {
        let byteCount = entry.usedBytes
        memory.own(byteCount)
        undoBytes -= byteCount
    }

    fileprivate func copy(of entry: Entry) -> Entry {
        let copy = Entry.make(
            entry.key,
            expiry: entry.expiry,
            payload: entry.payload.copy(in: environment),
            memory: memory
        )
        copy.evictionBits = entry.evictionBits
        return copy
    }

    /// Ends the growth of a journal. Its value is set aside, and later commands change the copy.
    func replaceByCopy(_ key: Key, in database: Int) {
        guard let entry = takeOut(StoredKey(key, in: database)) else { return }
        insert(copy(of: entry), key, in: database)
        free(entry, lazily: true)
    }
}
