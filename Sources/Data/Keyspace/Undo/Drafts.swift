// The private versions of the keys that an open transaction has changed.
//
// Drafts stand in the tables only while a command of their transaction runs, under an `UndoLog`. So no reader, index,
// snapshot or replica can see one. The draft of a large value is the list of its changes, which are made again for each
// command. When that has cost as much as a copy, the draft becomes a copy.

public import ApusProtocol

/// The transaction must keep others from changing the keys. Thread: one that has locked the partitions of the keys in
/// use, and of all keys for `free`.
public final class Drafts: @unchecked Sendable {
    private struct Draft {
        enum Value {
            case absent
            case whole(Entry)
            /// The value of the journal's origin, after the journal's steps.
            case changed(Journal, expiry: Int64?)
        }

        let keyspace: Keyspace
        var value = Value.absent
        var typeName: StaticString?
        var isBlessed = false
        /// The memory beyond that of the key's committed value.
        var growth = 0
        /// The sum of the journal's sizes over all commands.
        var replayedByteCount = 0
    }

    /// The copy of a larger value would stall the partition.
    private static let greatestCopyByteCount = 256 << 20

    /// The memory beyond that of the committed values.
    public private(set) var byteCount = 0
    /// The slots of the keys whose values have moved to other keys. Each command needs their partitions.
    public private(set) var sourceSlots: Set<Int> = []
    /// They outlast `free`.
    public private(set) var accesses = DraftAccesses()
    private var drafts: [StoredKey: Draft] = [:]
    private var created: Set<StoredKey> = []
    private var countChanges: [Int: Int] = [:]
    private var flushed: Set<Int> = []

    public init() {}

    deinit { free() }

    /// Frees all values. The drafts must not be used afterwards.
    public func free() {
        assert(drafts.isEmpty || isConsistent)
        for draft in exchange(&drafts, with: [:]).values { Self.free(draft) }
    }

    /// Lets a key without a draft count as removed.
    public func hide(_ key: Key, in database: Int, of keyspace: Keyspace) {
        store(Draft(keyspace: keyspace), as: StoredKey(key, in: database))
    }

    public func contains(_ key: Key, in database: Int) -> Bool { drafts[StoredKey(key, in: database)] != nil }

    public func forEachKey(_ body: (Key, _ database: Int) -> Void) {
        for key in drafts.keys { key.withKey { body($0, key.database) } }
    }

    // MARK: Around a command

    /// Puts the draft of a key, if it has one, into its table. `takeBack` must follow.
    ///
    /// - Parameter prepare: called before a key changes. Returns its keyspace.
    /// - Returns: false if the committed value has changed, so that the drafts are useless.
    public func place(_ key: Key, in database: Int, under log: UndoLog, prepare: (Key, Int) -> Keyspace) -> Bool {
        guard !drafts.isEmpty || !flushed.isEmpty else { return true }
        let stored = StoredKey(key, in: database)
        let draft = drafts[stored]
        guard draft != nil || flushed.contains(database), log.original(of: stored) == nil else { return true }
        let keyspace = prepare(key, database)
        log.setAside(stored, of: keyspace)
        drafts[stored]?.value = .absent
        switch draft?.value {
        case nil, .absent: break
        case .whole(let entry): keyspace.insert(kept: entry, as: stored)
        case .changed(let redo, let expiry):
            let origin = redo.origin
            guard origin.withKey({ place($0, in: origin.database, under: log, prepare: prepare) }),
                case .journaled(let journal) = log.original(of: origin),
                journal.shape == redo.shape
            else { return false }
            journal.attachValue(
                as: stored,
                expiry: expiry,
                isBlessed: draft?.isBlessed,
                in: keyspace,
                after: redo.steps
            )
            if let access = accesses[stored] { keyspace.storedEntry(of: stored)?.access = access }
            copyIfCheaper(stored, in: keyspace, replayedByteCount: redo.byteCount + journal.byteCount)
        }
        return true
    }

    /// Rolls the log back, and keeps the state of its keys as their drafts.
    ///
    /// - Parameter isOwn: false for a key whose state must be dropped.
    public func takeBack(from log: UndoLog, where isOwn: (Key, _ database: Int) -> Bool) {
        var taken: [(key: StoredKey, draft: Draft)] = []
        for original in log.originals {
            let (key, keyspace) = (original.key, original.keyspace)
            let (entry, isKept) = (keyspace.takeOut(key), key.withKey { isOwn($0, key.database) })
            var draft = Draft(keyspace: keyspace, typeName: entry?.typeName, isBlessed: entry?.isBlessed == true)
            if isKept { accesses[key] = entry?.access }
            if let entry, let journal = log.journal(of: entry) {
                draft.value = .changed(journal, expiry: entry.expiry)
                if journal.origin != key { sourceSlots.insert(journal.origin.slot) }
                keyspace.free(entry, lazily: true)
            } else if let entry {
                if isKept { draft.value = .whole(entry) } else { keyspace.free(entry, lazily: true) }
            }
            if isKept { taken.append((key, draft)) }
        }
        log.restoreOriginals(recordingRedo: true)
        for (key, draft) in taken { store(draft, as: key) }
        assert(log.originals.isEmpty, "no draft stays in a table")
    }

    /// Lets all keys of a database count as removed. All partitions must be locked.
    public func flush(_ database: Int) {
        for (key, draft) in drafts where key.database == database {
            Self.free(draft)
            byteCount -= draft.growth
            drafts[key] = nil
            created.remove(key)
        }
        countChanges[database] = nil
        flushed.insert(database)
        assert(isConsistent)
    }

    /// Whether the sums and the list of new keys agree with the drafts.
    private var isConsistent: Bool {
        byteCount == drafts.values.reduce(0) { $0 + $1.growth } && created.allSatisfy { drafts[$0]?.typeName != nil }
    }

    private func store(_ draft: Draft, as key: StoredKey) {
        var draft = draft
        let committed = flushed.contains(key.database) ? nil : draft.keyspace.storedEntry(of: key)
        switch draft.value {
        case .absent: break
        case .whole(let entry):
            draft.keyspace.keep(entry, of: key.database)
            // The copy of a boxed value shares its memory.
            draft.growth = entry.type == .boxed ? 0 : max(0, entry.usedBytes - (committed?.usedBytes ?? 0))
        case .changed(let journal, _): draft.growth = journal.byteCount
        }
        let former = drafts[key]
        if case .whole = former?.value { assertionFailure("a draft is replaced without having been placed, and leaks") }
        let (existed, exists) = (former.map { $0.typeName != nil } ?? (committed != nil), draft.typeName != nil)
        draft.replayedByteCount = former?.replayedByteCount ?? 0
        drafts[key] = draft
        byteCount += draft.growth - (former?.growth ?? 0)
        guard existed != exists else { return }
        countChanges[key.database, default: 0] += exists ? 1 : -1
        if exists, committed == nil { created.insert(key) } else { created.remove(key) }
    }

    private func copyIfCheaper(_ key: StoredKey, in keyspace: Keyspace, replayedByteCount: Int) {
        let total = (drafts[key]?.replayedByteCount ?? 0) + replayedByteCount
        drafts[key]?.replayedByteCount = total
        guard total > 64 << 10, let size = keyspace.storedEntry(of: key)?.usedBytes,
            size <= min(total, Self.greatestCopyByteCount)
        else { return }
        key.withKey { keyspace.replaceByCopy($0, in: key.database) }
    }

    private static func free(_ draft: Draft) {
        if case .whole(let entry) = draft.value { draft.keyspace.free(kept: entry) }
    }

    // MARK: Listing keys while no draft is in place

    /// Returns the type that a committed key has in the transaction; nil if it is removed.
    public func typeName(of entry: Entry, _ key: Key, in database: Int) -> StaticString? {
        guard !flushed.contains(database) else { return nil }
        guard !drafts.isEmpty, let draft = drafts[StoredKey(key, in: database)] else { return entry.typeName }
        return draft.typeName
    }

    /// Nil if the key has no draft.
    public func isBlessed(_ key: Key, in database: Int) -> Bool? { drafts[StoredKey(key, in: database)]?.isBlessed }

    /// Visits the keys that only the transaction has.
    public func forEachNewKey(in database: Int, slots: Range<Int>, _ body: (Bytes, _ typeName: StaticString) -> Void) {
        for key in created where key.database == database && slots.contains(key.slot) {
            if let typeName = drafts[key]?.typeName { key.bytes.withBytes { body($0, typeName) } }
        }
    }

    public func keyCount(in database: Int, committed: Int) -> Int {
        (flushed.contains(database) ? 0 : committed) + countChanges[database, default: 0]
    }
}

extension Keyspace {
    func storedEntry(of key: StoredKey) -> Entry? { key.withKey { storedEntry(of: $0, in: key.database) } }
}
