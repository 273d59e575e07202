// Reports changes of hash fields. A field is given by its position among the arguments of the command.

internal import ApusKeyspace
internal import ApusProtocol

/// The fields that a command has changed or removed so far.
struct ChangedFields {
    private(set) var count = 0
    /// Nil unless events about fields may be published.
    private(set) var positions: [Int]?

    init(_ call: Call) { positions = call.isObserved && call.reportsDetails ? [] : nil }

    mutating func add(_ position: Int) {
        count += 1
        positions?.append(position)
    }
}

extension Call {
    /// Reports that `fields` of `hash`, the value of `key`, were added or changed. `event` names the keyspace
    /// notification.
    @inline(__always)
    func didChange(_ hash: HashValue, _ key: Key, _ event: StaticString, fields: @autoclosure () -> [Int]) {
        withKeyspace(of: key) { $0.noteFields(of: hash, under: key, in: database) }
        didChange(key, .hash(event))
        if isObserved, reportsDetails { notify(event, fields: fields(), key) }
    }

    /// Reports that `fields` of `hash` were changed or removed, if there are any. Removes the key if the hash is empty.
    func didChange(_ fields: ChangedFields, of hash: HashValue, _ key: Key, _ event: StaticString) {
        guard fields.count > 0 else { return }
        withKeyspace(of: key) { $0.noteFields(of: hash, under: key, in: database) }
        let isGone = removeIfEmpty(hash, key)
        didChange(key, .hash(event))
        if let positions = fields.positions { notify(event, fields: positions, key) }
        if isGone { notify(.deleted, key) }
    }

    /// Publishes an event for the key and for its `fields`, without reporting a change.
    func notify(_ event: StaticString, of fields: FieldList, _ key: Key) {
        notify(.hash(event), key)
        if isObserved, reportsDetails { notify(event, fields: Array(fields.positions), key) }
    }

    @inline(never)
    private func notify(_ event: StaticString, fields: [Int], _ key: Key) {
        let names = ArgumentVector(capacity: max(1, fields.count))
        for position in fields { names.append(arguments[position]) }
        host.report(.fieldEvent(event, fields: names.slice(from: 0, count: names.count)), of: key, database: database)
        extendLifetime(names)
    }
}
