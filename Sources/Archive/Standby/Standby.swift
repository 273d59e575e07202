// The thread with which a node takes its part in a pair of regions (docs/internals/standby.md).

internal import ApusArchive
internal import ApusArchiver
internal import ApusCluster
internal import ApusConfiguration
internal import ApusEngine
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

    /// Why writes wait.
    private enum Hold: Equatable {
        case none
        /// After the start, for the first look into the archive, at most until this steady time.
        case firstLook(end: Int64)
        /// The archive names another leader, and the record does not say so yet.
        case deposed
    }

    private struct State {
        var isRunning = false
        var failure: String?
        var hold = Hold.none
        var isDetached = false
        /// A node without a record learns only at its next look how its side has begun to lead. In steady milliseconds.
        var unsureUntil: Int64 = 0
        /// Whether the node was a primary with slots at the last tick.
        var serves = false
        var requests: [Request] = []
        /// The record of this shard, and since which steady times it has its role and its serial.
        var seen = (role: StandbyRecord.Role.absent, serial: 0)
        var (roleSince, serialSince) = (Int64(0), Clock.steadyMilliseconds())
    }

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
        standby.hold(.firstLook(end: .max))
        standby.tick()
    }

    private init(_ node: Node) { self.node = node }

    // MARK: For the workers

    package var leads: Bool {
        // The record knows of a detachment before the archive does.
        guard (try? StandbyProgress(of: node.core.standbyRecord))?.term?.cause != .detachment else { return false }
        return state.withLock { $0.hold == .none && !$0.isDetached && Clock.steadyMilliseconds() >= $0.unsureUntil }
    }

    package var ownAccessNames: Set<[UInt8]>? {
        guard node.needsPromotion else { return state.withLock { $0.hold == .deposed } ? [] : nil }
        let record = node.core.standbyRecord
        // The first copy keeps all users that the side has until then.
        return (try? StandbyProgress(of: record))?.ownUsers?.unshared ?? (record.role == .copying ? nil : [])
    }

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
        status.failure =
            failure ?? [progress.failure, record.fault, progress.upstream?.failure ?? ""].first { !$0.isEmpty }
        if progress.cursor != nil, record.role != .copying {
            let now = Clock.unixMilliseconds()
            (status.appliedTime, status.lagMilliseconds) = (progress.shownTime, max(0, now - progress.shownTime))
            // A source that is a standby has a delay of its own, and reports by itself when it is late.
            let lag = max(0, now - progress.wallTime)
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
        let conditions = node.core.conditions.current
        if record.role == .absent, !conditions.serves, node.needsPromotion {
            state.withLock { $0.unsureUntil = now + LookSchedule.intervalMilliseconds + 2000 }
        }
        // A new primary looks into its archive at once.
        if state.withLock({ exchange(&$0.serves, with: conditions.serves) }) != conditions.serves { alarm.ring() }
        guard !conditions.isLoading else { return }
        hold { hold in
            guard case .firstLook(let end) = hold else { return hold }
            return now >= end ? .none : .firstLook(end: min(end, now + Self.holdMilliseconds))
        }
    }

    private func hold(_ next: Hold) { hold { _ in next } }

    private func hold(_ change: (Hold) -> Hold) {
        state.withLock { state in
            let former = exchange(&state.hold, with: change(state.hold))
            // A node without slots gets no record that would do this.
            if state.hold == .deposed, former != .deposed { node.core.sendClientsToLeader() }
            guard (former == .none) != (state.hold == .none) else { return }
            node.core.conditions.change { $0.decisionCount += former == .none ? 1 : -1 }
        }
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
        let own = TermStore { [node] in node.currentConfiguration.archive }
        let watch = RoleWatch(node, own)
        var (applier, schedule, failureCount) = (Applier?.none, LookSchedule(), 0)
        // Most sides have never had a standby, and need not wait until they have loaded their files.
        if (try? own.leadership().newest == nil && own.fence() == nil) == true { hold(.none) }
        while !node.lifecycle.hasEnded {
            let (conditions, start) = (node.core.conditions.current, Clock.steadyMilliseconds())
            applier = conditions.isLoadedPrimary && mustApply(conditions) ? applier ?? Applier(node, own) : nil
            let requests = state.withLock { $0.requests.filter { $0.outcome == nil } }
            // The tool plans by a description, so that must not miss a promotion of the last seconds.
            let describes = requests.contains { if case .describe = $0.order { true } else { false } }
            let facts = LookSchedule.Facts(
                serves: conditions.serves,
                role: conditions.standby.role,
                isHolding: state.withLock { $0.hold != .none },
                owesTerm: applier.map(owesTerm) == true,
                isReplica: conditions.isReplica
            )
            watch.checkSlots()
            if !conditions.isLoading, describes || schedule.isDue(facts, at: start) {
                if conditions.isLoadedPrimary, !conditions.serves { dropStaleRecord() }
                look(with: watch, serves: conditions.serves)
                // The archive reports a store that fails, and `apus cluster promote` one that refuses a term.
                if (try? applier?.tendTerms()) == nil { applier?.data.forgetState() }
                schedule.noteLook(facts, at: Clock.steadyMilliseconds())
            }
            answer(requests, applier)
            var pause: Int64 = conditions.standby.isOn || facts.isHolding ? 100 : 500
            do {
                let mode = node.core.conditions.current.standby
                if let applier, mode.isOn, mode.role != .superseded { pause = try applier.advance() }
                failureCount = 0
                report(nil)
            } catch {
                // A replaced applier must not commit its failure, which would fail the next batch of its successor.
                guard case let now = node.core.conditions.current, now.isLoadedPrimary, mustApply(now) else { continue }
                // A failover or a move in the standby fails one attempt.
                failureCount += 1
                if failureCount > 1 { report("\(error)") }
                applier?.noteFailure(failureCount > 1 ? "\(error)" : nil)
                pause = min(50 << min(failureCount, 6), 2000)
                // Each attempt at a copy reads all data.
                if conditions.standby.role == .copying {
                    pause = max(pause, min(Clock.steadyMilliseconds() - start, 30_000))
                }
            }
            if pause > 0 { alarm.wait(milliseconds: Int32(pause)) }
        }
    }

    /// A store that fails stops no leader, and releases no side that is known to be deposed.
    private func look(with watch: RoleWatch, serves: Bool) {
        let verdict = try? watch.look(serves: serves)
        state.withLock { $0.isDetached = watch.isDetached }
        switch verdict {
        case .mayGoOn: hold(.none)
        case .mustHoldWrites: hold(.deposed)
        case nil: hold { $0 == .deposed ? $0 : .none }
        }
    }

    /// Whether the own archive lacks the term of the record.
    private func owesTerm(_ applier: Applier) -> Bool {
        let record = node.core.standbyRecord
        return [.following, .leading].contains(record.role) && applier.terms.isAdmitted
            && !applier.terms.hasWritten((try? StandbyProgress(of: record))?.term)
    }

    /// Another primary than the owner of slot 0 steps in if it has missed the end of a promotion.
    private func mustApply(_ conditions: Conditions) -> Bool {
        guard let map = conditions.slotMap, !map.isMine(0) else { return true }
        return map.hasSlots && [.following, .promoting].contains(conditions.standby.role)
            && node.configuration.withLock { $0.standby.url.isEmpty }
            && Clock.steadyMilliseconds() - state.withLock { $0.serialSince } > LookSchedule.intervalMilliseconds
    }

    /// A primary without slots takes part in no batch.
    private func dropStaleRecord() {
        let record = node.core.standbyRecord
        guard record.role != .absent,
            Clock.steadyMilliseconds() - state.withLock({ $0.serialSince }) > LookSchedule.intervalMilliseconds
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

extension Conditions {
    fileprivate var isLoadedPrimary: Bool { !isReplica && !isLoading && slotMap?.isPrimary != false }
    fileprivate var serves: Bool { isLoadedPrimary && slotMap?.hasSlots != false }
}
