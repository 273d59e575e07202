// The recent denials and failed logins for ACL LOG, and their counts for INFO.

public struct DenialLog: Sendable {
    public struct Event: Equatable, Sendable {
        /// `auth`, `tls-cert`, or the name of a `Denial.Reason`.
        public let reason: String
        public let context: Denial.Context
        public let object: [UInt8]
        public let userName: [UInt8]
    }

    public struct Entry: Sendable {
        public let event: Event
        public let id: Int
        /// Steady milliseconds.
        public let createdAt: Int64
        public var updatedAt: Int64 = 0
        public var count = 0
        /// The line of CLIENT LIST for the last client.
        public var client = ""
    }

    /// Longer names are cut, so that a client without rights cannot fill the memory.
    static let nameByteLimit = 4096
    /// An event is counted in an existing entry if that is one of the last ten, and was updated within a minute, as in
    /// Redis.
    private static let grouping = (entryCount: 10, milliseconds: Int64(60_000))

    /// The oldest comes first.
    public var entries: [Entry] = []
    /// The number of events for each reason.
    public var counts: [String: Int] = [:]
    private var nextID = 0

    mutating func add(_ event: Event, client: String, at now: Int64, limit: Int) {
        counts[event.reason, default: 0] += 1
        let index = entries.suffix(Self.grouping.entryCount)
            .lastIndex { $0.event == event && now - $0.updatedAt <= Self.grouping.milliseconds }
        var entry = index.map { entries.remove(at: $0) } ?? Entry(event: event, id: nextID, createdAt: now)
        if index == nil { nextID += 1 }
        (entry.count, entry.updatedAt, entry.client) = (entry.count + 1, now, client)
        entries.append(entry)
        entries.removeFirst(max(0, entries.count - limit))
    }
}
