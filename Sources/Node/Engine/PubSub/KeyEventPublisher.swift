// Publishes events of keys, as `notify-keyspace-events` asks for.

internal import ApusCluster
internal import ApusCommands
public import ApusConfiguration
internal import ApusKeyspace
internal import ApusProtocol

public struct KeyEventPublisher {
    let executor: Executor

    /// Publishes an event on the channel of the key and on that of the event, as far as `events` enables them. The
    /// partition of the key is locked, so the messages about the key have the order of the changes.
    func publish(_ event: KeyEvent, of key: Bytes, database: Int, _ events: KeyspaceEvents) {
        guard events.contains(event.kind.class), publishesEvents(of: key, database: database) else { return }
        let name = unsafe Bytes(base: event.name.utf8Start, count: event.name.utf8CodeUnitCount)
        let isOfMove = event.kind.class != .expired && movesKey(key, database: database)
        if events.contains(.keyspaceChannel) {
            (Array("__keyspace@\(database)__:".utf8) + key.array).withBytes {
                executor.broker.publish(keyEvent: name, to: $0, isOfMove: isOfMove)
            }
        }
        if events.contains(.keyeventChannel) {
            (Array("__keyevent@\(database)__:".utf8) + name.array).withBytes {
                executor.broker.publish(keyEvent: key, to: $0, isOfMove: isOfMove)
            }
        }
    }

    /// Publishes an event of hash fields on the channels that `events` enables. A name that is followed by more bytes
    /// of a message begins with its length, as in `5:field`.
    func publish(_ event: StaticString, of key: Bytes, fields: [[UInt8]], database: Int, _ events: KeyspaceEvents) {
        guard events.contains(.hash), !fields.isEmpty, publishesEvents(of: key, database: database) else { return }
        func counted(_ name: [UInt8]) -> [UInt8] { Array("\(name.count):".utf8) + name }
        func send(_ message: [UInt8], on kind: String, _ subject: [UInt8]) {
            let channel = Array("__\(kind)@\(database)__:".utf8) + subject
            message.withBytes { message in channel.withBytes { executor.broker.publish(keyEvent: message, to: $0) } }
        }
        let (name, key) = (Array(event.description.utf8), key.array)
        let (bar, newline) = ([UInt8(ascii: "|")], UInt8(ascii: "\n"))
        let list = Array(fields.map(counted).joined(separator: [UInt8(ascii: ",")]))
        if events.contains(.subkeyspaceChannel) { send(name + bar + list, on: "subkeyspace", key) }
        if events.contains(.subkeyeventChannel) { send(counted(key) + bar + list, on: "subkeyevent", name) }
        // A line feed in the key would make the name of the channel ambiguous.
        if events.contains(.subkeyspaceItemChannel), !key.contains(newline) {
            for field in fields { send(name, on: "subkeyspaceitem", key + [newline] + field) }
        }
        if events.contains(.subkeyspaceEventChannel) { send(list, on: "subkeyspaceevent", name + bar + key) }
    }

    /// Whether this node reports the expiry or eviction of a key. It may have keys of a slot before and after it owns that.
    func owns(_ key: Key) -> Bool {
        guard let map = executor.slotMap, map.owner(of: key.slot) != nil, executor.frame.overlay == nil else {
            return true
        }
        return map.isMine(key.slot) || map.importSource(of: key.slot) != nil
    }

    /// Whether the running command only takes a key to another shard.
    private func movesKey(_ key: Bytes, database: Int) -> Bool {
        guard !executor.frame.removesMovedKeys else { return true }
        guard let session = executor.session, !session.isRouted, session.movesKeys(with: executor.call.command) else {
            return false
        }
        return executor.presence(ofSlot: executor.placement.slot(of: key, in: database)) == .importing
    }

    /// Runs `body`, which removes keys that another shard has taken.
    package func removingMovedKeys(_ body: () -> Void) {
        executor.frame.removesMovedKeys = true
        body()
        executor.frame.removesMovedKeys = false
    }

    private func publishesEvents(of key: Bytes, database: Int) -> Bool {
        // The keys of a slot that is being moved here do not exist for clients yet, nor do those of a standby's copy.
        !executor.core.channels.isEmpty && executor.origin.importMap == nil && !executor.frame.isQuiet
            && executor.adopted.standby.role != .copying
            && executor.frame.overlay?.hidesEvents(of: key, in: database) != true
    }

    /// Sets which events of keys are published. All partitions must be locked.
    public func setKeyEvents(_ events: KeyspaceEvents) {
        // Without a channel, there is nothing to publish.
        let isOn = !events.isDisjoint(with: .channels)
        for observers in executor.core.observers {
            observers.events = isOn ? events : []
            executor.observersDidChange(of: observers.partition)
        }
        executor.observersDidChange()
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
        case .overwritten: .overwritten
        case .typeChanged: .typeChanged
        case .lettered(let letter): KeyspaceEvents(letters: [letter]) ?? .module
        }
    }
}
