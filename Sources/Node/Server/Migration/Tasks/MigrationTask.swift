// A task of CLUSTER MIGRATION, the command of Redis 8.4 with which the target asks for slots.
//
// A task makes attempts until one succeeds or the task is cancelled. Each attempt is a `SlotMigration`, with its steps
// and its rules for the hand-over. But the target opens the connection (`ImportAttempts`), and a thread of the source
// answers (`ExportRequests`).
//
// - Between nodes of Apus, the connection then carries the messages of a `SlotMigration`.
// - Redis has other messages, and a second connection for the snapshot. A relay translates between these connections
//   and a socket pair, whose other end belongs to the worker (`RedisSourceRelay`) or to the export (`RedisTargetRelay`).

package import ApusCluster
package import ApusProtocol
internal import ApusSystem
internal import Synchronization

/// Thread: any.
package final class MigrationTask: Sendable {
    /// Times are steady milliseconds.
    private struct State {
        var attempt: SlotMigration?
        var retryCount = 0
        /// The reason why the attempt before `attempt` has failed.
        var formerFailure = ""
        var cancellation: (reason: String, time: Int64)?
    }

    package let id: NodeID
    let isExport: Bool
    let ranges: SlotRanges
    let target: NodeID
    /// The owner of the slots when the task was created. A failover may give a later attempt another source.
    private let firstSource: NodeID
    private let createdAt = Clock.steadyMilliseconds()
    private let state = Mutex(State())

    init(id: NodeID, isExport: Bool, _ ranges: SlotRanges, from source: NodeID, to target: NodeID) {
        (self.id, self.isExport, self.ranges, firstSource, self.target) = (id, isExport, ranges, source, target)
    }

    /// The latest attempt.
    var attempt: SlotMigration? { state.withLock { $0.attempt } }
    var isCancelled: Bool { state.withLock { $0.cancellation != nil } }
    var hasEnded: Bool { isCancelled || attempt?.current == .succeeded }
    var hasFailed: Bool { attempt.map { $0.hasEnded && $0.current != .succeeded } ?? false }

    func begin(_ attempt: SlotMigration) {
        state.withLock { state in
            if let former = state.attempt {
                (state.retryCount, state.formerFailure) = (state.retryCount + 1, former.progress.message)
            }
            state.attempt = attempt
        }
    }

    /// Prevents further attempts. The caller ends the present one.
    func noteCancellation(_ reason: String) {
        let now = Clock.steadyMilliseconds()
        state.withLock { if $0.cancellation == nil { $0.cancellation = (reason, now) } }
    }

    /// Writes the task as CLUSTER MIGRATION STATUS shows it.
    package func write(to reply: ReplyBuffer) {
        let state = state.withLock { $0 }
        let progress = state.attempt?.progress
        var name = progress?.state.taskName(isExport: isExport) ?? "none"
        var failure = progress.flatMap { $0.message.isEmpty ? nil : $0.message } ?? state.formerFailure
        var (end, pause): (Int64?, Int64) = (nil, 0)
        if let progress, progress.state == .succeeded {
            (failure, end, pause) = ("", progress.updatedAt, progress.pausedAt.map { progress.updatedAt - $0 } ?? 0)
        } else if let cancellation = state.cancellation, progress?.state != .isGranted {
            (name, failure, end) = ("canceled", "Cancelled due to \(cancellation.reason)", cancellation.time)
        }
        let texts: [(String, String)] = [
            ("id", "\(id)"), ("slots", "\(ranges)"), ("source", "\(state.attempt?.source ?? firstSource)"),
            ("dest", "\(target)"), ("operation", isExport ? "migrate" : "import"), ("state", name),
            ("last_error", failure),
        ]
        func unixTime(_ time: Int64?) -> Int64 { time.map(Clock.unixMilliseconds(ofSteady:)) ?? -1 }
        let numbers: [(String, Int64)] = [
            ("retries", Int64(state.retryCount)), ("create_time", unixTime(createdAt)),
            ("start_time", unixTime(state.attempt.map { max($0.createdAt, createdAt) })), ("end_time", unixTime(end)),
            ("write_pause_ms", pause),
        ]
        reply.map(texts.count + numbers.count)
        for (field, text) in texts {
            reply.bulk(field)
            reply.bulk(text)
        }
        for (field, number) in numbers {
            reply.bulk(field)
            reply.integer(number)
        }
    }
}
