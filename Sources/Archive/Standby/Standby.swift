// The thread with which a node takes its part in a pair of regions (docs/internals/standby.md).

internal import ApusArchive
internal import ApusArchiver
internal import ApusCluster
internal import ApusConfiguration
internal import ApusEngine
internal import ApusProtocol
package import ApusServer
internal import ApusStorage
internal import ApusSystem
internal import Synchronization

package final class Standby: StandbyService {
    private struct Request {
        let token: String
        let order: Order
        var outcome: Result<[String: String], any Error>?
    }

    private struct State {
        var isRunning = false
        var failure: String?
        /// After the start, writes wait for the first look for a `Fence`, at most until this steady time.
        var holdEnd: Int64?
        var requests: [Request] = []
        /// The record of this shard, and since which steady times it has its role and its serial.
        var seen = (role: StandbyRecord.Role.absent, serial: 0)
        var (roleSince, serialSince) = (Int64(0), Clock.steadyMilliseconds())
    }

    private static let fenceMilliseconds: Int64 = 5000
    /// After a change of the role, the log is uploaded without the usual interval for so long.
    private static let urgentMilliseconds: Int64 = 1500
    private static let holdMilliseconds: Int64 = 1000
    private static let requestLimit = 16

    private unowned let node: Node
    private let state = Mutex(State())
    private let alarm = Alarm()

    /// The thread starts when the node needs it.
    package static func attach(to node: Node) {
        let standby = Standby(node)
        node.standby.withLock { $0 = standby }
        guard !node.currentConfiguration.archive.url.isEmpty else { return }
        node.core.conditions.change { $0.decisionCount += 1 }
        standby.state.withLock { $0.holdEnd = .max }
        standby.tick()
    }

    private init(_ node: Node) { self.node = node }

    // MARK: For the workers

    package var status: StandbyStatus? {
        guard node.core.conditions.current.standby.isOn else { return nil }
        let (record, settings) = (node.core.standbyRecord, node.configuration.withLock { $0.standby })
        let isWaiting = [.absent, .joining, .leading].contains(record.role)
        let progress = (isWaiting ? nil : try? StandbyProgress(of: record)) ?? StandbyProgress()
        var status = StandbyStatus(
            role: isWaiting ? "waiting" : record.role == .yielded ? "yielding" : "\(record.role)"
        )
        (status.source, status.copyCount) = (isWaiting ? settings.url : progress.url, progress.copyCount)
        let (failure, silence) = state.withLock { ($0.failure, Clock.steadyMilliseconds() - $0.serialSince) }
        status.failure = failure ?? [progress.failure, record.fault].first { !$0.isEmpty }
        if progress.cursor != nil, record.role != .copying {
            let lag = max(0, Clock.unixMilliseconds() - progress.wallTime)
            (status.appliedTime, status.lagMilliseconds) = (progress.wallTime, lag)
            if max(silence, lag - settings.delayMilliseconds) > 2 * progress.patienceMilliseconds {
                status.failure = status.failure ?? "It is \(max(silence, lag) / 1000) seconds behind."
            }
        }
        if record.role == .yielded,
            Clock.steadyMilliseconds() - state.withLock({ $0.roleSince }) > progress.patienceMilliseconds
        {
            status.failure =
                status.failure
                ?? "It has ended its writes for a switch, and has not seen the other side lead. If that lasts, run `apus cluster switch` again."
        }
        status.failure = status.failure.map { String($0.map { $0.isNewline ? " " : $0 }) }
        return status
    }

    package func tick() {
        let (record, now) = (node.core.standbyRecord, Clock.steadyMilliseconds())
        let isUrgent = state.withLock { state in
            let former = exchange(&state.seen, with: (record.role, record.serial))
            if former.role != record.role { state.roleSince = now }
            if former.serial != record.serial { state.serialSince = now }
            // A copy takes one long step, after which the thread would clear the failure of the attempt before.
            if former.serial != record.serial, record.role == .copying { state.failure = nil }
            if !state.isRunning {
                state.isRunning = node.lifecycle.start("standby", interrupt: alarm.ring) { [self] in run() }
                state.failure = state.isRunning ? nil : "Its thread cannot start: \(Thread.refusalReason)"
            }
            return [.yielded, .leading].contains(record.role) && now - state.roleSince < Self.urgentMilliseconds
        }
        if isUrgent { node.archiver.sealSoon() }
        guard let end = state.withLock({ $0.holdEnd }), !node.core.conditions.current.isLoading else { return }
        if now >= end {
            releaseWrites()
        } else {
            state.withLock { $0.holdEnd? = min(end, now + Self.holdMilliseconds) }
        }
    }

    private func releaseWrites() {
        if state.withLock({ $0.holdEnd.take() }) != nil { node.core.conditions.change { $0.decisionCount -= 1 } }
    }

    package func outcome(ofOrder words: [String]) throws -> [String: String]? {
        guard let token = words.first, let order = Order(Array(words.dropFirst())) else {
            throw ArchiveError("Use `apus cluster switch`, `promote` or `standby`.")
        }
        tick()
        return try state.withLock { state in
            if let known = state.requests.first(where: { $0.token == token }) { return known.outcome }
            if state.requests.count >= Self.requestLimit {
                guard state.requests[0].outcome != nil else { return nil }
                state.requests.removeFirst()
            }
            state.requests.append(Request(token: token, order: order))
            alarm.ring()
            return nil
        }?.get()
    }

    // MARK: The thread

    private func run() {
        let fences = FenceWatch(node)
        var (applier, lookedAt, failureCount) = (Applier?.none, Int64?.none, 0)
        if state.withLock({ $0.holdEnd }) != nil, (try? fences.fence()) == nil { releaseWrites() }
        while !node.lifecycle.hasEnded {
            let (conditions, now) = (node.core.conditions.current, Clock.steadyMilliseconds())
            let isPrimary = !conditions.isReplica && !conditions.isLoading && conditions.slotMap?.isPrimary != false
            applier = isPrimary && mustApply(conditions) ? applier ?? Applier(node, fences) : nil
            let requests = state.withLock { $0.requests.filter { $0.outcome == nil } }
            // The tool plans by a description, so that must not miss a promotion of the last seconds.
            let describes = requests.contains { if case .describe = $0.order { true } else { false } }
            if isPrimary, describes || lookedAt.map({ now - $0 >= Self.fenceMilliseconds }) != false {
                // The archive reports a store that fails, and `apus cluster promote` one that refuses the fence.
                let hasSlots = conditions.slotMap?.hasSlots != false
                if !hasSlots { dropStaleRecord() }
                if !hasSlots || (try? fences.look()) != false {
                    releaseWrites()
                    try? applier?.writeFence()
                    lookedAt = Clock.steadyMilliseconds()
                }
            }
            answer(requests, applier)
            var pause: Int64 = conditions.standby.isOn || lookedAt == nil && !conditions.isReplica ? 100 : 500
            do {
                let mode = node.core.conditions.current.standby
                if let applier, mode.isOn, mode.role != .superseded { pause = try applier.advance() }
                failureCount = 0
                report(nil)
            } catch {
                // A failover or a move in the standby fails one attempt.
                failureCount += 1
                if failureCount > 1 { report("\(error)") }
                applier?.noteFailure(failureCount > 1 ? "\(error)" : nil)
                pause = min(50 << min(failureCount, 6), 2000)
                // Each attempt at a copy reads all data.
                if conditions.standby.role == .copying {
                    pause = max(pause, min(Clock.steadyMilliseconds() - now, 30_000))
                }
            }
            if pause > 0 { alarm.wait(milliseconds: Int32(pause)) }
        }
    }

    /// Another primary than the owner of slot 0 steps in if it has missed the end of a promotion.
    private func mustApply(_ conditions: Conditions) -> Bool {
        guard let map = conditions.slotMap, !map.isMine(0) else { return true }
        return map.hasSlots && [.following, .promoting].contains(conditions.standby.role)
            && node.configuration.withLock { $0.standby.url.isEmpty }
            && Clock.steadyMilliseconds() - state.withLock { $0.serialSince } > Self.fenceMilliseconds
    }

    /// A primary without slots takes part in no batch.
    private func dropStaleRecord() {
        let record = node.core.standbyRecord
        guard record.role != .absent,
            Clock.steadyMilliseconds() - state.withLock({ $0.serialSince }) > Self.fenceMilliseconds
        else { return }
        _ = node.replaceStandbyRecord(record, by: StandbyRecord()) { [node] in
            !node.storage.changeLog.isMovingSlots
                && node.core.conditions.current.slotMap.map { !$0.hasSlots && $0.openSlots == OpenSlots() } == true
        }
    }

    private func answer(_ requests: [Request], _ applier: Applier?) {
        for request in requests {
            let outcome = Result {
                guard let applier else { throw ArchiveError("This node does not serve slot 0.") }
                return try applier.carryOut(request.order)
            }
            state.withLock { state in
                if let index = state.requests.firstIndex(where: { $0.token == request.token }) {
                    state.requests[index].outcome = outcome
                }
            }
        }
    }

    private func report(_ failure: String?) {
        let former = state.withLock { exchange(&$0.failure, with: failure) }
        if let failure, former?.prefix(30) != failure.prefix(30) {
            node.log.warning("The standby cannot follow: \(failure)")
        }
    }
}
