// The time that clients wait for replies, from the arrival of a request on, and the parts of that time.

/// The reason for which a request takes time.
package enum RequestPart: Int, CaseIterable, Sendable {
    /// The worker serves other clients, or commands are paused.
    case queue
    /// The gateway waits for another node. That node splits this time again, in its `forwarded` requests.
    case forwarding
    /// Another command or transaction has locked the keys.
    case locks
    case execution
    /// Too few replicas have confirmed the changes.
    case quorum
    /// The append-only file lacks the changes, or a value is on the tier.
    case disk

    package var name: String { "\(self)" }
}

/// The microseconds of each `RequestPart`.
package struct RequestParts: Sendable {
    private var microseconds = InlineArray<6, Double>(repeating: 0)

    package init() {}

    package subscript(part: RequestPart) -> Double {
        @inline(__always) get { microseconds[part.rawValue] }
        @inline(__always) set { microseconds[part.rawValue] = newValue }
    }

    package var total: Double {
        self[.queue] + self[.forwarding] + self[.locks] + self[.execution] + self[.quorum] + self[.disk]
    }

    package var longest: RequestPart {
        var longest = 0
        for index in microseconds.indices where microseconds[index] > microseconds[longest] { longest = index }
        return RequestPart(rawValue: longest) ?? .queue
    }

    package mutating func add(_ other: RequestParts, times factor: Double = 1) {
        for index in microseconds.indices { microseconds[index] += other.microseconds[index] * factor }
    }
}

/// The requests that are counted together.
package struct RequestKind: Sendable {
    package enum Port: Int, CaseIterable, Sendable {
        case ordinary
        case gateway
        /// A gateway has sent the request to this node. The client's own wait counts on that gateway.
        case forwarded
    }

    package enum Database: Int, CaseIterable, Sendable { case spread, singleShard, cache }

    package static let all = Port.allCases.flatMap { port in Database.allCases.map { RequestKind(port, $0) } }

    package let port: Port
    package let database: Database

    package init(_ port: Port, _ database: Database) { (self.port, self.database) = (port, database) }

    /// The position in `all`.
    package var index: Int { @inline(__always) get { port.rawValue &* 3 &+ database.rawValue } }
    package var portName: String { "\(port)" }
    package var databaseName: String { database == .singleShard ? "single-shard" : "\(database)" }
}

/// A histogram of requests, with four steps between a power of two and the next one.
package struct RequestTimes: Sendable {
    private var counts = InlineArray<112, Int>(repeating: 0)
    /// The sums over all requests.
    package var parts = RequestParts()

    package init() {}

    package var count: Int { counts.indices.reduce(0) { $0 &+ counts[$1] } }

    /// The steps that have requests, in ascending order. A request is quicker than the bound of its step.
    package var steps: [(microseconds: Int, count: Int)] {
        counts.indices.filter { counts[$0] > 0 }.map { ($0 < 4 ? $0 + 1 : (5 + $0 % 4) << ($0 / 4 - 1), counts[$0]) }
    }

    /// Counts requests in the histogram. The caller adds their `parts`.
    @inline(__always)
    package mutating func count(_ count: Int, takingMicroseconds time: Int) {
        let octave = 63 &- max(4, time).leadingZeroBitCount
        let index = time < 4 ? max(0, time) : (octave &- 1) &* 4 &+ (time &>> (octave &- 2)) & 3
        counts[min(index, counts.count &- 1)] &+= count
    }

    /// A factor of −1 removes the requests of an earlier state.
    package mutating func add(_ other: RequestTimes, times factor: Int = 1) {
        for index in counts.indices { counts[index] &+= other.counts[index] &* factor }
        parts.add(other.parts, times: Double(factor))
    }

    /// Returns the microseconds that so many percent of the requests have not reached; nil without requests.
    package func percentile(_ percent: Double) -> Int? {
        var missing = Double(count) * percent / 100
        return steps.first { step in
            missing -= Double(step.count)
            return missing <= 0
        }?.microseconds
    }
}
