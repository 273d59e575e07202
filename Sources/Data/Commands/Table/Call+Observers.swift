// Lets a feature keep state for each partition, which follows the stream of key changes.
//
// Commands report their changes only while a partition has observers. So a feature joins when it has work, for example
// with its first index, and leaves afterwards.

public import ApusKeyspace

extension Call {
    /// Adds an observer to each locked partition. It is told of later changes, but not of the present keys.
    public func addObservers(_ make: (Keyspace) -> some KeyChangeObserver) {
        for keyspace in keyspaces { keyspace.observers.append(make(keyspace)) }
        host.keyspaceObserversDidChange()
    }

    /// Adds an observer to one locked partition.
    public func add(_ observer: some KeyChangeObserver, to keyspace: Keyspace) {
        keyspace.observers.append(observer)
        host.keyspaceObserversDidChange()
    }

    /// Removes the observers of a type from the locked partitions.
    public func removeObservers<Observer: KeyChangeObserver>(of type: Observer.Type) {
        for keyspace in keyspaces { keyspace.observers.removeAll { $0 is Observer } }
        host.keyspaceObserversDidChange()
    }
}

extension Keyspace {
    public func observer<Observer: KeyChangeObserver>(of type: Observer.Type) -> Observer? {
        observers.first { $0 is Observer } as? Observer
    }
}
