// Makes cold values readable: in their tables for a lookup, and as temporary copies for a walk.
//
// A lookup keeps the cold form, and `refreeze` puts it back. Otherwise one scan would make all values hot. It does so only if
// the key has the same value as before, so no command needs to report what it has done in between.

internal import ApusProtocol

/// Memory: owns `cold`, which is in no table. The bytes of `key` are those of that entry.
struct ThawedValue {
    fileprivate let cold: Entry
    fileprivate let key: Key
    fileprivate let database: Int
    fileprivate let plain: [UInt8]
}

extension Keyspace {
    /// A second read within this time makes a value hot.
    private static let promotionSeconds = 5
    /// The number of cold values that a walk reads together.
    private static let groupCount = 8192

    /// Thaws a value without the other effects of a lookup.
    public func thaw(_ key: Key, in database: Int) {
        if let place = storedPlace(of: key, in: database) { thaw(at: place, key, in: database) }
    }

    @inline(never)
    func thaw(at place: Table.EntryPosition, _ key: Key, in database: Int) {
        let entry = place.entry
        guard let cold = entry.cold else { return }
        let plain = cold.holder.read(cold.body)
        place.bucket[place.position] = makeHot(entry, cold, from: plain)
        let key = Key(bytes: entry.key, hash: key.hash, slot: key.slot)
        thawed.append(ThawedValue(cold: entry, key: key, database: database, plain: plain ?? []))
    }

    public var hasThawedValues: Bool { !thawed.isEmpty }

    /// Gives the values that lookups have thawed their cold form again. The caller must not hold an `Entry`.
    ///
    /// - Parameter room: the memory for values that are read often and stay hot. It is lowered by their size.
    public func refreeze(room: inout Int) {
        guard !hasUndoLog else { return }
        for value in thawed {
            guard let cold = value.cold.cold else { continue }
            let isPromoted = cold.noteRead(at: clock) ?? .max <= Self.promotionSeconds && cold.plainBytes <= room
            if isPromoted { room -= cold.plainBytes }
            guard !isPromoted, let place = storedPlace(of: value.key, in: value.database), case let entry = place.entry,
                entry.type == cold.type, entry.encoding == cold.encoding, entry.hasPlainForm, !isPinned(entry),
                entry.box?.type == cold.boxedType,
                entry.withPlainForm({ present in value.plain.withBytes { $0.isEqual(to: present) } })
            else {
                value.cold.free(to: memory)
                continue
            }
            replaceValue(at: place, with: cold)
            value.cold.freeEntryOnly(to: memory)
        }
        thawed.removeAll(keepingCapacity: thawed.count <= 64)
    }

    func storedPlace(of key: Key, in database: Int) -> Table.EntryPosition? {
        self[database][key.slot].find(key.bytes, hash: key.hash, in: environment)
    }

    /// The entry becomes the owner of `cold`. This is no `KeyChange`.
    func replaceValue(at place: Table.EntryPosition, with cold: ColdValue) {
        let former = place.entry
        let entry = Entry.make(former.key, expiry: former.expiry, payload: .cold(cold), memory: memory)
        entry.access = former.access
        place.bucket[place.position] = entry
        former.free(to: memory)
    }

    // MARK: Walks

    /// Lends `body` the entry, or a hot copy if it is cold. This changes no table.
    public func withValue<Result, Failure>(of entry: Entry, _ body: (Entry) throws(Failure) -> Result) throws(Failure)
        -> Result
    {
        guard let cold = entry.cold else { return try body(entry) }
        let hot = makeHot(entry, cold, from: cold.holder.read(cold.body))
        defer { hot.free(to: memory) }
        return try body(hot)
    }

    /// Like `forEachKey`, but `body` may read the values.
    public func forEachValue(in database: Int, includingHidden: Bool = false, _ body: (Entry) -> Void) {
        var cold: [Entry] = []
        forEachKey(in: database, includingHidden: includingHidden) { entry in
            guard entry.isCold else { return body(entry) }
            cold.append(entry)
            if cold.count == Self.groupCount { forEachValue(of: exchange(&cold, with: []), body) }
        }
        forEachValue(of: cold, body)
    }

    /// Lends `body` each entry or its hot copy. Values that are neighbours on the disk come together.
    func forEachValue(of entries: some Sequence<Entry>, _ body: (Entry) -> Void) {
        var groups: [ObjectIdentifier: [(entry: Entry, cold: ColdValue)]] = [:]
        for entry in entries {
            if let cold = entry.cold {
                groups[ObjectIdentifier(cold.holder), default: []].append((entry, cold))
            } else {
                body(entry)
            }
        }
        for group in groups.values {
            group[0].cold.holder.read(group.map(\.cold.body)) { index, plain in
                let hot = makeHot(group[index].entry, group[index].cold, from: plain)
                body(hot)
                hot.free(to: memory)
            }
        }
    }
}
