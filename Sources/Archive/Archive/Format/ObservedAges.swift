// The ages of some times of the archive, counted only while a running node has seen the time pass.
//
// The retention uses nothing else. So neither a wall clock nor a jump of the logical clock can make an object old.

internal import ApusProtocol

package struct ObservedAges: Equatable, Sendable {
    private struct Checkpoint: Equatable {
        /// The logical time that could be restored when this checkpoint was new.
        let time: Int64
        var ageMilliseconds: Int64
    }

    /// The archive keeps objects longer than its retention by up to the retention divided by this number.
    private static let checkpointsPerRetention = 32

    /// The oldest first.
    private var checkpoints: [Checkpoint] = []

    package init() {}

    init(from reader: inout WireReader) throws {
        checkpoints = try reader.list { Checkpoint(time: try $0.time(), ageMilliseconds: try $0.time()) }
    }

    /// - Parameters:
    ///   - milliseconds: measured with a monotonic clock.
    ///   - restorableTime: 0 for none.
    ///   - retention: in milliseconds; 0 for no limit.
    package mutating func advance(by milliseconds: Int64, restorableTime: Int64, retention: Int64) {
        assert(milliseconds >= 0, "ages only grow")
        for index in checkpoints.indices { checkpoints[index].ageMilliseconds += milliseconds }
        if let horizon = horizon(of: retention) { checkpoints.removeAll { $0.time < horizon } }
        let span = retention > 0 ? retention : checkpoints.first?.ageMilliseconds ?? 0
        guard restorableTime > checkpoints.last?.time ?? 0,
            checkpoints.last?.ageMilliseconds ?? .max >= span / Int64(Self.checkpointsPerRetention)
        else { return }
        if checkpoints.count > 2 * Self.checkpointsPerRetention {
            checkpoints = stride(from: 0, to: checkpoints.count, by: 2).map { checkpoints[$0] }
        }
        checkpoints.append(Checkpoint(time: restorableTime, ageMilliseconds: 0))
    }

    /// Returns the newest time that is known to be older than the retention.
    package func horizon(of retention: Int64) -> Int64? {
        retention == 0 ? nil : checkpoints.last { $0.ageMilliseconds >= retention }?.time
    }

    /// Returns a time that could be restored once, and that the retention still needs.
    package func oldestTime(within retention: Int64) -> Int64? {
        checkpoints.first { retention == 0 || $0.ageMilliseconds < retention }?.time
    }

    func write(to writer: inout WireWriter) { writer.list(checkpoints) { $0.numbers($1.time, $1.ageMilliseconds) } }
}
