// Decides which databases count as caches on this node, and keeps their writers from outrunning the replicas
// (docs/internals/caches.md).

internal import ApusEngine
internal import ApusProtocol
internal import ApusStorage
internal import Synchronization

/// Decides when the writers of caches wait. No quorum slows them, so a bulk load could cost all replicas their links, and
/// so stop the other databases.
struct CachePace {
    /// A change of data waits behind the lag, so the bound is small even if the buffer is large.
    private static let greatestLag = 4 << 20

    private(set) var holdsWrites = false

    /// The lag at which writers begin to wait, in bytes. They go on at half of it.
    static func bound(under lagLimit: Int) -> Int64 { Int64(min(greatestLag, lagLimit / 4)) }

    /// - Parameters:
    ///   - lags: the bytes that each replica lacks that can confirm changes, and lives.
    ///   - newcomerLags: the same for the replicas that are getting a full copy, or catching up after it.
    ///   - lagLimit: the lag at which a replica loses its link.
    mutating func update(lags: [Int64], newcomerLags: [Int64], quorum: Int, lagLimit: Int) {
        let divisor: Int64 = holdsWrites ? 2 : 1
        let isBehind = lags.sorted().prefix(quorum).last ?? 0 > Self.bound(under: lagLimit) / divisor
        // All changes during a full copy must fit into the buffer, or the copy would begin again and again.
        let needed = newcomerLags.sorted().prefix(max(0, quorum - lags.count))
        holdsWrites = isBehind || needed.last ?? 0 > Int64(lagLimit / 3) / divisor
    }
}

/// Thread: any.
final class Caches: Sendable {
    private struct State {
        /// The directive of this node.
        var own: DatabaseMask = []
        /// The caches of all members; nil outside a cluster.
        var agreed: DatabaseMask?
        var pace = CachePace()
    }

    /// A replica confirms its offset each second. One that has been silent for so long slows no writer.
    private static let silenceMilliseconds: Int64 = 3000

    private let storage: Storage
    private let state: Mutex<State>
    /// The end of the log from which on the writers may be too far ahead.
    private let nextCheck = Atomic(Int64.max)

    init(_ storage: Storage) {
        self.storage = storage
        state = Mutex(State(agreed: storage.core.isClusterEnabled ? [] : nil))
    }

    func adopt(own: DatabaseMask) { change { $0.own = own } }
    func adopt(agreed: DatabaseMask) { change { $0.agreed = agreed } }

    private func change(_ body: (inout State) -> Void) {
        state.withLock { state in
            body(&state)
            let caches = state.own.intersection(state.agreed ?? .all)
            guard caches != storage.core.conditions.read({ $0.caches }) else { return }
            // The log comes first. A worker that takes a database for data must find its changes counted as such.
            storage.changeLog.setCaches(caches)
            storage.core.conditions.change { $0.caches = caches }
            nextCheck.store(0, ordering: .relaxed)
        }
    }

    /// Whether `pace` must be called after changes were sent to replicas.
    var isPaceDue: Bool { storage.changeLog.endOffset >= nextCheck.load(ordering: .relaxed) }

    /// Lets the writers wait or go on. It must also be called at each tick.
    func pace(_ replication: Replication, at now: Int64) {
        state.withLock { state in
            let (log, wasHolding) = (storage.changeLog, state.pace.holdsWrites)
            let quorum = state.own.isEmpty ? 0 : replication.writeQuorum.replicaCount
            guard quorum > 0 || wasHolding else { return nextCheck.store(.max, ordering: .relaxed) }
            let (end, lagLimit) = (log.endOffset, log.lagLimit)
            let (followers, newcomers) = replication.replicaIDs(heardAfter: now - Self.silenceMilliseconds)
            state.pace.update(
                lags: log.lags(of: followers),
                newcomerLags: log.lags(of: newcomers),
                quorum: quorum,
                lagLimit: lagLimit
            )
            let holds = state.pace.holdsWrites
            nextCheck.store(holds ? 0 : end + CachePace.bound(under: lagLimit) / 8, ordering: .relaxed)
            if holds != wasHolding { storage.core.conditions.change { $0.holdsCacheWrites = holds } }
        }
    }
}
