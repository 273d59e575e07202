// Detaches entries from their tables, so that they can be moved or copied to another key, database or partition.

internal import ApusProtocol

/// An entry that is in no table. The holder owns the entry. It is freed unless it is attached to a keyspace.
///
/// Memory: counted for the partition that it comes from until it is attached to another one. It must not outlive the
/// keyspace of that partition. Thread: the one that has locked the partitions between which the entry moves.
@safe
public struct DetachedEntry: ~Copyable {
    private let entry: Entry
    private let memory: Memory

    /// Makes the entry loose. The database that pays must have paid for it.
    init(_ entry: Entry, memory: Memory) {
        self.entry = entry
        self.memory = memory
        memory.disown(entry.usedBytes)
    }

    deinit { memory.keepingLoose { [entry, memory] in entry.free(to: memory) } }

    public func bless() { entry.isBlessed = true }

    /// Lets `body` add elements. It may read other values of the database that pays, whose tables can resize meanwhile
    /// and still belong to it. A value that has failed is half-built, and its size tells nothing.
    func fill<Failure: Error>(_ body: (Entry) throws(Failure) -> Void) throws(Failure) {
        let (ownedBytes, usedBytes) = (memory.ownedBytes, entry.usedBytes)
        do {
            try body(entry)
            memory.disown(entry.usedBytes - usedBytes)
        } catch {
            memory.disown(memory.ownedBytes &- ownedBytes)
            throw error
        }
    }

    /// Lends the entry to `body`, which must not use other values.
    public func withEntry<Result, Failure: Error>(
        _ body: (Entry) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        try memory.keepingLoose { () throws(Failure) in try body(entry) }
    }

    /// Gives the entry to the caller with `key` as its key, and charges it to the database that pays in `destination`.
    consuming func release(as key: Key, to destination: Memory) -> Entry {
        let (entry, memory) = (entry, memory)
        discard self
        if entry.hasKey(key.bytes) {
            let byteCount = entry.usedBytes
            memory.handOver(byteCount, to: destination)
            destination.own(byteCount)
            return entry
        }
        let renamed = Entry.make(key.bytes, expiry: entry.expiry, payload: entry.payload, memory: destination)
        renamed.evictionBits = entry.evictionBits
        let byteCount = entry.outsideUsedBytes
        memory.handOver(byteCount, to: destination)
        destination.own(byteCount)
        memory.keepingLoose { entry.freeEntryOnly(to: memory) }
        return renamed
    }
}

extension Keyspace {
    /// Removes the entry of `key` from the keyspace and returns it.
    public func take(_ key: Key, in database: Int) -> DetachedEntry? {
        guard let place = find(key, in: database, writing: true) else { return nil }
        return DetachedEntry(takeOut(place, slot: key.slot, in: database), memory: memory)
    }

    /// Returns a copy of the entry of `key`, with its expiry and the flag of BLESS.
    public func duplicate(_ key: Key, in database: Int) -> DetachedEntry? {
        guard let entry = find(key, in: database)?.entry else { return nil }
        let copy = detached(entry.payload.copy(in: environment), key: entry.key, expiry: entry.expiry)
        if entry.isBlessed { copy.bless() }
        return copy
    }

    /// Creates an entry that becomes the owner of `payload`.
    func detached(_ payload: Payload, key: Bytes, expiry: Int64?) -> DetachedEntry {
        let entry = Entry.make(key, expiry: expiry, payload: payload, memory: memory)
        entry.access = firstAccess
        return DetachedEntry(entry, memory: memory)
    }

    /// Stores `detached` under `key` and replaces an existing value. The entry may come from the keyspace of another
    /// partition.
    ///
    /// For example, RENAME and MOVE use this after `take`, and COPY after `duplicate`.
    ///
    /// - Parameter key: the new key. Its bytes must not belong to this keyspace.
    public func attach(_ detached: consuming DetachedEntry, as key: Key, in database: Int) {
        remove(key, in: database)
        attachNew(detached, as: key, in: database)
    }
}
