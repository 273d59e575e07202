// Tells a gateway how long ago the keys of a read have changed (docs/internals/gateway.md, "Reads in one round").
//
// Writes note their time only while gateways ask for ages. The first question switches that on.

internal import ApusCluster
internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol
internal import Synchronization

/// The switch of a node. Thread: any.
package final class KeyAges: Sendable {
    /// Greater ages are not reported.
    package static let horizonMicroseconds: UInt32 = 1_000_000
    private static let idleMilliseconds: Int64 = 60_000

    private let lastUse = Atomic<Int64>(0)
    private let periodCount = Atomic<Int>(0)
    private let isMuted = Atomic<Bool>(false)

    /// Reports no ages any more, so that a test can show that it finds the missing isolation.
    package func mute(_ isOn: Bool) { isMuted.store(isOn, ordering: .relaxed) }

    /// Ends the noting of times when no gateway has asked for a while. One worker calls it at each tick.
    package func endIfIdle(_ executor: Executor) {
        guard executor.adopted.agePeriod != nil, executor.now - lastUse.load(ordering: .relaxed) > Self.idleMilliseconds
        else { return }
        executor.core.conditions.change { $0.agePeriod = nil }
        for observers in executor.core.observers {
            _ = executor.tryWithPartitions(.only(observers.partition)) { observers.changeTimes = nil }
        }
    }

    /// Tells the router of a session about the youngest key of a read that has just run.
    ///
    /// - Parameters:
    ///   - isDone: false if the read goes on without the locks.
    ///   - onlyKey: the command's only key, if the caller has its hash and slot.
    func report(
        _ command: Command,
        _ arguments: Arguments,
        onlyKey: Key? = nil,
        of session: Session,
        isDone: Bool,
        _ executor: Executor
    ) {
        if lastUse.load(ordering: .relaxed) != executor.now { lastUse.store(executor.now, ordering: .relaxed) }
        let period = executor.adopted.agePeriod
        let isReliable = isDone && executor.adopted.authorityRefusal == nil
        let (map, now) = (executor.slotMap, executor.host.monotonicNanoseconds)
        var youngest = (age: Self.horizonMicroseconds, slot: 0)
        @inline(__always)
        func examine(_ key: Key) {
            var age: UInt32 = 0
            if isReliable, let period, let map, map.servesHere(key.slot),
                case let keyspace = executor.call.keyspace(of: key),
                // Otherwise the key or a field can have expired without a change.
                keyspace.lazyExpiry == .remove, !keyspace.mayHideFields(of: key, in: session.database)
            {
                age = times(of: executor.observers(of: key), in: period, executor).age(of: key, under: map, at: now)
            }
            if age < youngest.age { youngest = (age, key.slot) }
        }
        if let onlyKey {
            examine(onlyKey)
        } else {
            command.forEachKey(in: arguments) {
                examine(executor.core.partitions.key(arguments[$0], in: session.database))
            }
        }
        if period == nil { beginPeriod(executor.core) }
        guard youngest.age < Self.horizonMicroseconds, !isMuted.load(ordering: .relaxed) else { return }
        session.router?.didRead(slot: youngest.slot, ageMicroseconds: youngest.age)
    }

    private func beginPeriod(_ core: Core) {
        guard core.conditions.current.agePeriod == nil else { return }
        let period = periodCount.add(1, ordering: .relaxed).newValue
        core.conditions.change { $0.agePeriod = $0.agePeriod ?? period }
    }

    @inline(__always)
    private func times(of observers: KeyObservers, in period: Int, _ executor: Executor) -> ChangeTimes {
        if let times = observers.changeTimes, times.period == period { return times }
        let times = ChangeTimes(period: period, partitionCount: executor.core.partitions.count, clock: executor.host)
        observers.changeTimes = times
        executor.call.isObserved = true  // Also for the next commands under the present locks.
        return times
    }
}
