// Makes cold values readable: in their tables for a lookup, and as temporary copies for a walk.
//
// A lookup keeps the cold form, and `refreeze` puts it back. Otherwise one scan would make all values hot. It does so only if
// the key has the same value as before, so no command needs to report what it has done in between.

internal import ApusProtocol

/// The values that lookups have thawed in one partition.
struct ThawedValues {
    /// Memory: owns `cold`, which is in no table, and loose. The bytes of `key` are those of that entry.
    fileprivate struct Value {
        let cold: Entry
        let key: Key
        let database: Int
        let plain: [UInt8]

        var byteCount: Int { cold.cold?.plainBytes ?? 0 }
    }

    /// These stay hot until the partition is unlocked.
    fileprivate var kept: [Value] = []
    /// These may become cold again between two calls of a script.
    fileprivate var passing: [Value] = []
    fileprivate var keptBytes = 0
    fileprivate var passingBytes = 0

    fileprivate mutating func add(_ value: Value, isKept: Bool) {
        if isKept { kept.append(value) } else { passing.append(value) }
        if isKept { keptBytes += value.byteCount } else { passingBytes += value.byteCount }
    }
}

extension Keyspace {
    /// A second read within this time makes a value hot.
    private static let promotionSeconds = 5
    /// The number of cold values that a walk reads together.
    private static let groupCount = 8192

    /// Thaws a value without the other effects of a lookup, until the partition is unlocked.
    public func thaw(_ key: Key, in database: Int) {
        if let place = storedPlace(of: key, in: database) { thaw(at: place, key, in: database, isKept: true) }
    }

    @inline(never)
    func thaw(at place: Table.EntryPosition, _ key: Key, in database: Int, isKept: Bool = false) {
        let entry = place.entry
        guard let cold = entry.cold else { return }
        let plain = cold.holder.read(cold.body)
        place.bucket[place.position] = makeHot(entry, cold, from: plain)
        memory.disown(entry.usedBytes)
        let key = Key(bytes: entry.key, hash: key.hash, slot: key.slot)
        if cold.fieldExpiry != nil { didThawVolatileCollection(place.entry, cold.type, key, in: database) }
        thawed.add(ThawedValues.Value(cold: entry, key: key, database: database, plain: plain ?? []), isKept: isKept)
    }

    public var hasThawedValues: Bool { !thawed.kept.isEmpty || !thawed.passing.isEmpty }
    /// The part of `usedBytes` that `refreeze` may free. It must evict no key.
    public var thawedBytes: Int { thawed.keptBytes + thawed.passingBytes }
    /// The part of that which `refreezePassing` may free.
    public var passingThawedBytes: Int { thawed.passingBytes }

    /// Gives the values that lookups have thawed their cold form again. The caller must not hold an `Entry`.
    ///
    /// - Parameter promoting: whether a value of so many bytes may stay hot because it is read often.
    /// - Returns: the bytes that stay hot.
    public func refreeze(promoting: (Int) -> Bool) -> Int {
        guard !hasUndoLog else { return 0 }
        var hotBytes = 0
        func settle(_ value: ThawedValues.Value) {
            let isBusy = value.cold.cold?.noteRead(at: clock) ?? .max <= Self.promotionSeconds
            guard isBusy && promoting(value.byteCount) || !restore(value) else { return }
            if let entry = storedEntry(of: value.key, in: value.database), !entry.isCold, !entry.isLent {
                hotBytes += min(value.byteCount, entry.valueBytes)
            }
            memory.keepingLoose { value.cold.free(to: memory) }
        }
        thawed.kept.forEach(settle)
        thawed.passing.forEach(settle)
        thawed.kept.removeAll(keepingCapacity: thawed.kept.count <= 64)
        thawed.passing.removeAll(keepingCapacity: thawed.passing.count <= 64)
        (thawed.keptBytes, thawed.passingBytes) = (0, 0)
        return hotBytes
    }

    /// Makes the values cold that a script has met on its way, also those that it has changed. No command may be running.
    public func refreezePassing(into store: any ColdStore) {
        thawed.passingBytes = 0
        for value in exchange(&thawed.passing, with: []) {
            let entry = storedEntry(of: value.key, in: value.database)
            // An undo log knows some values by their addresses.
            if let entry, journal(of: entry) != nil || isPinned(entry) {
                thawed.add(value, isKept: true)
            } else if !restore(value) {
                // The space of the former value is needed for the new one.
                let key = StoredKey(value.key, in: value.database)
                memory.keepingLoose { value.cold.free(to: memory) }
                freezer.freezeSoon(key)
            }
        }
        freezer.freezeWaitingKeys(into: store)
    }

    /// Lets `body` read one key, whose value is as cold afterwards as before. `body` must return no part of the value.
    public func withoutThawing<Result>(_ body: () -> Result) -> Result {
        let (count, result) = (thawed.passing.count, body())
        if thawed.passing.count > count, let value = thawed.passing.last, case let byteCount = value.byteCount,
            restore(value)
        {
            thawed.passing.removeLast()
            thawed.passingBytes -= byteCount
        }
        return result
    }

    /// Puts the cold form back if the key has the same value as before. Otherwise the caller must free it.
    private func restore(_ value: ThawedValues.Value) -> Bool {
        guard let cold = value.cold.cold, let place = storedPlace(of: value.key, in: value.database),
            case let entry = place.entry,
            entry.type == cold.type, entry.encoding == cold.encoding, entry.hasPlainForm, !isPinned(entry),
            entry.box?.type == cold.boxedType, !isAwaitedStream(entry, in: value.database)
        else { return false }
        guard entry.withPlainForm({ present in value.plain.withBytes { $0.isEqual(to: present) } }) else {
            entry.header |= Header.wasRewritten
            return false
        }
        replaceValue(at: place, with: cold)
        memory.keepingLoose { value.cold.freeEntryOnly(to: memory) }
        return true
    }

    /// The entry becomes the owner of `cold`. This is no `KeyChange`.
    func replaceValue(at place: Table.EntryPosition, with cold: ColdValue) {
        let former = place.entry
        let entry = Entry.make(former.key, expiry: former.expiry, payload: .cold(cold), memory: memory)
        entry.evictionBits = former.evictionBits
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
        // A search in a value can end the resize of its table.
        charge(database)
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
                groups[ObjectIdentifier(cold.holder.tally), default: []].append((entry, cold))
            } else {
                body(entry)
            }
        }
        for group in groups.values {
            group[0].cold.holder.read(group.map(\.cold)) { index, plain in
                let hot = makeHot(group[index].entry, group[index].cold, from: plain)
                body(hot)
                hot.free(to: memory)
            }
        }
    }
}
