// The stream of changes to the keys of a partition. Whatever depends on keys learns of their changes here.

public import ApusProtocol

/// An item of the stream. Its bytes are valid only while it is reported. A database may be a staged one.
public enum KeyChange {
    case key(Key, database: Int, Kind)
    /// All keys of the database are about to be removed. FLUSHALL may omit empty databases.
    case flushed(database: Int)
    /// Two databases have exchanged their keys.
    case swapped(Int, Int)
    /// The keys of the slot are about to be removed from all databases.
    case slotGone(Int)
    /// Clients must assume that every key of the database changes; of all databases if it is nil. This changes no data,
    /// but accompanies `flushed` and `swapped`.
    case invalidated(database: Int?)

    public enum Kind {
        /// A command has created the key, or changed its value or expiry.
        case written
        case deleted
        /// The key is gone. The partition of the new key reports that one as written.
        case renamed(to: Key)
        /// A command changes only the bookkeeping of a value, such as the groups of a stream. WATCH ignores this.
        case amended(mayUnblock: Bool)
        /// The key was read from an RDB file, or from the snapshot of a primary.
        case loaded
        /// The key is about to be removed.
        case expired, evicted
        /// A field of a hash or a member of a set is about to be removed. The value must not be read before `fieldsExpired`.
        case fieldExpired(Bytes, of: ValueType)
        /// The fields were removed. If none is left, the key is about to be removed.
        case fieldsExpired(isEmpty: Bool, of: ValueType)
        /// A command names what it does for subscribers. This changes no data.
        case event(KeyEvent)
        case fieldEvent(StaticString, fields: Arguments)
    }
}

/// The names that lead from the root of a document to one of its values.
public typealias MemberPath = [[UInt8]]

/// The state that a feature derives from the keys of one partition, such as an index. Guarded by the partition's lock.
public protocol KeyChangeObserver: AnyObject {
    /// Must not change the keyspace. A lookup may be a change, so read values with `storedEntry`.
    func observe(_ change: KeyChange, in keyspace: Keyspace)
    /// Whether the feature reads the value after each change of the key, even one of its expiry.
    func readsValue(of key: Bytes, in database: Int) -> Bool
}

extension KeyChangeObserver {
    public func readsValue(of key: Bytes, in database: Int) -> Bool { false }
}

extension Keyspace {
    /// Passes a change to the engine, and then to the observers.
    public func report(_ change: KeyChange) {
        onChange?(change)
        guard !observers.isEmpty else { return }
        var change = change
        // Commands report every change as `written`. Only observers need the difference, so only they pay for it.
        if case .key(let key, let database, .written) = change, storedEntry(of: key, in: database) == nil {
            change = .key(key, database: database, .deleted)
        }
        for observer in observers { observer.observe(change, in: self) }
    }

    /// Tells the observers that the change which `report` reports has left all other members of a document alone.
    public func confineChange(to paths: @autoclosure () -> [MemberPath], _ report: () -> Void) {
        guard !observers.isEmpty else { return report() }
        changedPaths = paths()
        report()
        changedPaths = nil
    }

    func report(_ kind: KeyChange.Kind, of entry: Entry, slot: Int, in database: Int) {
        let key = Key(bytes: entry.key, hash: environment.hasher.hash(of: entry.key), slot: slot)
        // Observers have not seen a tentative value. If it is committed, they learn that its key is gone.
        let change = KeyChange.key(key, database: database, kind)
        if undoLog?.protects(key, in: database) == true { onChange?(change) } else { report(change) }
    }

    /// Returns the entry of `key`, even if it has expired. Unlike a lookup, this changes nothing. So the value
    /// may be cold (`withValue`).
    public func storedEntry(of key: Key, in database: Int) -> Entry? {
        self[database][key.slot].entry(of: key.bytes, hash: key.hash)
    }
}
