// Finds and stores lists, sets, sorted sets, hashes and streams for commands, and checks their type.

internal import ApusKeyspace
internal import ApusProtocol

extension Call {
    /// Returns the value of `key` for a command that reads, and counts a hit or a miss.
    func read<Value: AggregateValue>(_ key: Key, as type: Value.Type) throws(CommandError) -> Value? {
        guard let entry = read(key) else { return nil }
        return try view(entry, of: key)
    }

    /// Returns the value of `key` for a command that may change it.
    func find<Value: AggregateValue>(_ key: Key, as type: Value.Type) throws(CommandError) -> Value? {
        guard let entry = lookUp(key) else { return nil }
        return try view(entry, of: key)
    }

    /// Returns the value of `key`, or a new empty value, which the caller must fill.
    func findOrMake<Value: AggregateValue>(_ key: Key, as type: Value.Type) throws(CommandError) -> Value {
        try find(key, as: type) ?? make(key, as: type)
    }

    /// Creates an empty value for `key`, which must not exist.
    func make<Value: AggregateValue>(_ key: Key, as type: Value.Type) -> Value {
        notify(.new, key)
        return withKeyspace(of: key) { $0.make(type, under: key, in: database) }
    }

    /// Removes `key` if `value` is empty. Returns whether the key was removed.
    @discardableResult
    func removeIfEmpty(_ value: some AggregateValue, _ key: Key) -> Bool {
        guard value.count == 0 else { return false }
        withKeyspace(of: key) { _ = $0.remove(key, in: database) }
        return true
    }

    /// Replaces the value of `key` by the value that `fill` makes, or removes the key if that value stays empty.
    /// Replies with the number of elements.
    ///
    /// - Parameters:
    ///   - event: the keyspace notification to publish if the new value is not empty.
    ///   - fill: a function that fills an empty value. It may read the old value of `key`.
    func store<Value: AggregateValue>(
        _ type: Value.Type,
        under key: Key,
        _ event: KeyEvent,
        _ fill: (Value) -> Void
    ) {
        let keyspace = keyspace(of: key)
        // Otherwise, a lookup in `fill` would leave the first elements in the account of another database.
        keyspace.charge(database)
        let result = keyspace.makeDetached(type, key: key.bytes, fill)
        let count = result.withEntry { Value(entry: $0, keyspace: keyspace).count }
        if count > 0 {
            let former = isObserved ? self.type(of: key) : nil
            keyspace.overwrite(key, in: database, with: result)
            notifyReplacement(of: former, by: Value.type, key)
            didChange(key, event, isNew: former == nil)
        } else if keyspace.remove(key, in: database) {
            didChange(key, .deleted)
        }
        reply.integer(count)
    }

    private func view<Value: AggregateValue>(_ entry: Entry, of key: Key) throws(CommandError) -> Value {
        guard entry.type == Value.type else { throw .wrongType }
        return withKeyspace(of: key) { Value(entry: entry, keyspace: $0) }
    }
}
