// Publishes events of keys, as `notify-keyspace-events` asks for.

public import ApusCommands
public import ApusConfiguration
public import ApusKeyspace
internal import ApusProtocol

extension Executor {
    public func keyEvent(_ event: KeyEvent, of key: Key, database: Int) {
        let events = observers(of: key).events
        if !events.isEmpty { publish(event, of: key.bytes, database: database, events) }
    }

    /// Publishes an event on the channel of the key and on that of the event, as far as `events` enables them. The
    /// partition of the key is locked, so the messages about the key have the order of the changes.
    func publish(_ event: KeyEvent, of key: Bytes, database: Int, _ events: KeyspaceEvents) {
        // The keys of a slot that is being moved here do not exist for clients yet.
        guard events.contains(event.kind.class), !core.channels.isEmpty, origin.importMap == nil else { return }
        let name = unsafe Bytes(base: event.name.utf8Start, count: event.name.utf8CodeUnitCount)
        if events.contains(.keyspaceChannel) {
            (Array("__keyspace@\(database)__:".utf8) + key.array).withBytes { _ = deliver(name, to: $0) }
        }
        if events.contains(.keyeventChannel) {
            (Array("__keyevent@\(database)__:".utf8) + name.array).withBytes { _ = deliver(key, to: $0) }
        }
    }

    /// Sets which events of keys are published. All partitions must be locked.
    public func setKeyEvents(_ events: KeyspaceEvents) {
        // Without one of the two channels, there is nothing to publish.
        let isOn = !events.isDisjoint(with: [.keyspaceChannel, .keyeventChannel])
        for observers in core.observers {
            observers.events = isOn ? events : []
            observersDidChange(of: observers.partition)
        }
        observersDidChange()
    }
}

extension KeyEvent.Kind {
    /// The flag of `notify-keyspace-events` that enables this kind of event.
    fileprivate var `class`: KeyspaceEvents {
        switch self {
        case .generic: .generic
        case .string: .string
        case .list: .list
        case .set: .set
        case .hash: .hash
        case .sortedSet: .sortedSet
        case .stream: .stream
        case .expired: .expired
        case .evicted: .evicted
        case .new: .newKey
        case .miss: .miss
        case .lettered(let letter): KeyspaceEvents(letters: [letter]) ?? .module
        }
    }
}
