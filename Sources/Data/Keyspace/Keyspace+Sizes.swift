// Examines the sizes of values for INFO keysizes. Commands keep no counts for this.

internal import ApusProtocol

extension Keyspace {
    /// Visits all values of a database if it has at most `limit` keys, and otherwise `limit` random ones. Removes no
    /// expired keys. Skips lent values, and types without a size.
    ///
    /// - Parameter body: gets the bytes of a string or the elements of a collection, and the number of keys that the
    ///   value stands for.
    public func sampleSizes(in database: Int, limit: Int, _ body: (ValueType, _ size: Int, _ weight: Double) -> Void) {
        withLazyExpiry(.ignore) {
            let keyCount = count(in: database)
            let weight = max(1, Double(keyCount) / Double(limit))
            func visit(_ entry: Entry) {
                if !entry.isLent, let size = size(of: entry) { body(entry.type, size, weight) }
            }
            guard keyCount > limit else { return forEachKey(in: database, visit) }
            for _ in 0..<limit {
                if let entry = randomKey(in: database) { visit(entry) }
            }
        }
    }

    /// The bytes of a string, or the elements of a collection. The value may be cold.
    public func size(of entry: Entry) -> Int? {
        switch entry.type {
        case _ where entry.isCold: entry.type == .boxed || entry.type == .stream ? nil : entry.cold?.size
        case .string: entry.string.byteCount
        case .list: ListValue(entry: entry, keyspace: self).count
        case .set: SetValue(entry: entry, keyspace: self).count
        case .sortedSet: SortedSetValue(entry: entry, keyspace: self).count
        case .hash: HashValue(entry: entry, keyspace: self).count
        default: nil
        }
    }
}
