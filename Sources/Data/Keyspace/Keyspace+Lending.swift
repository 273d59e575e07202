// Lends values to the private keyspace of a long command, which runs on its own thread, and takes the values back.
//
// A lent key stays in its table, with an empty value of the same type. So KEYS, SCAN and DBSIZE still see the key. The
// caller must prevent commands from using the empty value.

internal import ApusProtocol

extension Keyspace {
    /// Moves the value and the expiry of `key` to `borrower`, without copying its elements.
    ///
    /// - Returns: false if the key does not exist.
    public func lend(_ key: Key, in database: Int, to borrower: Keyspace) -> Bool {
        guard let place = find(key, in: database, writing: true) else { return false }
        let lent = place.entry
        if lent.isHashOrSet { unlist(lent, in: database) }
        // The placeholder gets no expiry, so that the key cannot expire before its value is back.
        let payload = emptyPayload(like: lent, noBytes: key.bytes[0..<0])
        let placeholder = Entry.make(key.bytes, expiry: nil, payload: payload, memory: memory)
        placeholder.evictionBits = lent.evictionBits
        placeholder.header |= Header.isLent
        replace(at: place, with: placeholder, hadExpiry: lent.hasExpiry, slot: key.slot, in: database)
        borrower.attach(DetachedEntry(lent, memory: memory), as: key, in: database)
        return true
    }

    /// Whether the value of `key` is lent. False if the key was deleted after `lend`.
    public func hasLent(_ key: Key, in database: Int) -> Bool { findKey(key, in: database)?.entry.isLent ?? false }

    /// Moves the value of `key` from `borrower` to this keyspace, and replaces the value that is here. Removes the key
    /// if `borrower` does not have it.
    public func takeBack(_ key: Key, in database: Int, from borrower: Keyspace) {
        if let entry = borrower.take(key, in: database) {
            attach(entry, as: key, in: database)
        } else {
            remove(key, in: database)
        }
    }

    /// Copies the time, the treatment of expired keys, the limits and the kind of access records from `other`. Also
    /// seeds the random number generator from `other`.
    public func adoptSettings(of other: Keyspace) {
        (now, lazyExpiry) = (other.now, other.lazyExpiry)
        (accessRecord, limits) = (other.accessRecord, other.limits)
        random = SplitMix(state: other.random.next())
    }

    private func emptyPayload(like entry: Entry, noBytes: Bytes) -> Payload {
        switch entry.type {
        case .string: .short(noBytes, .embedded)
        case .list: .aggregate(ListValue.makeEmpty(in: self))
        case .set: .aggregate(SetValue.makeEmpty(in: self))
        case .sortedSet: .aggregate(SortedSetValue.makeEmpty(in: self))
        case .hash: .aggregate(HashValue.makeEmpty(in: self))
        case .stream: .aggregate(StreamValue.makeEmpty(in: self))
        case .boxed: .aggregate(Aggregate(AnyBox(entry.aggregate.box.type), in: memory))
        }
    }
}

extension Entry {
    /// Whether the value is an empty stand-in for one that a long command has borrowed.
    public var isLent: Bool { header & Header.isLent != 0 }
}
