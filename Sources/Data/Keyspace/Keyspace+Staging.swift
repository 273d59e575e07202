// Staged databases: a new data set is loaded beside the current one, and then replaces it in one step.
//
// Each database has a staged one, into which its future content is loaded. Clients, active expiry and eviction do not
// see the staged databases. They share the partition's memory, so defragmentation visits them.

extension Keyspace {
    /// The number of the staged database that `adoptStaged` will exchange for `database`.
    public func staged(_ database: Int) -> Int { databaseCount + database }

    /// Replaces the content of all databases by that of the staged ones. No snapshot may be running.
    ///
    /// - Parameter lazily: whether `collectGarbage` frees the old keys later.
    public func adoptStaged(lazily: Bool) {
        precondition(snapshotWalk == nil, "a snapshot needs the old keys")
        flushAll(lazily: lazily)
        revealAll()
        for database in 0..<databaseCount { swap(database, staged(database)) }
    }

    /// Removes the keys of all staged databases. `collectGarbage` frees them.
    public func discardStaged() {
        for database in 0..<databaseCount { flush(staged(database), lazily: true) }
    }
}
