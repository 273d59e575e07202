// The latest incidents of a node, numbered from 1 at each start.

public struct Timeline: Sendable {
    public struct Entry: Equatable, Sendable {
        public let id: Int64
        public let time: Instant
        public let incident: Incident
    }

    public static let capacity = 256
    /// Repetitions are looked for among this many of the newest entries, and within this time.
    private static let merging = (count: 8, time: Duration.seconds(5))

    /// Oldest first.
    private var entries: [Entry] = []
    private var lastID: Int64 = 0

    public init() {}

    /// Adds an incident. If it repeats a recent one, or differs only in its slots, one entry with a new id stands for
    /// both. So neither a move of thousands of slots one by one nor a retried handshake displaces other entries.
    public mutating func add(_ incident: Incident, at now: Instant) {
        var incident = incident
        let recent = entries.suffix(Self.merging.count)
        if let index = recent.lastIndex(where: { now - $0.time < Self.merging.time && incident.repeats($0.incident) }) {
            incident.slots.formUnion(entries.remove(at: index).incident.slots)
        }
        if entries.count == Self.capacity { entries.removeFirst() }
        lastID += 1
        entries.append(Entry(id: lastID, time: now, incident: incident))
    }

    /// Returns the entries with a greater id, oldest first.
    public func entries(after id: Int64) -> [Entry] { entries.filter { $0.id > id } }
}

extension Incident {
    fileprivate func repeats(_ earlier: Incident) -> Bool {
        (kind, node, other, address, text) == (earlier.kind, earlier.node, earlier.other, earlier.address, earlier.text)
    }
}
