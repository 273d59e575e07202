// The locks that have outlasted any healthy transaction, and the commands that wait for them.
//
// Such a command has no place in the `LockQueue`, where it would keep transactions from its other keys. A transaction
// does not wait here at all, because it has locks on other shards. Its entry node aborts it, and tries again.

internal import ApusCluster
internal import ApusEngine

/// The shard for whose decision a transaction waits.
struct Blocker: Equatable {
    /// Nil for volatile locks, which wait for their entry node.
    let homeSlot: Int?
    /// The error with which a slow script refuses commands at once.
    var busyText: String?

    /// Tells a client why its keys are not free.
    func reason(on shard: ShardAccess) -> String {
        let start = "a transaction has locked its keys, and waits for"
        guard let homeSlot, let map = shard.slotMap else { return "\(start) its entry node" }
        let isHeldHere = shard.hasUnsavedChanges || shard.postponement(ofAdmitted: [], writes: true) != nil
        guard let node = (isHeldHere ? .myself : map.owner(of: homeSlot)).flatMap(map.endpoint) else {
            return "\(start) the shard of slot \(homeSlot), which no node serves"
        }
        let name = "\(node.ip):\(node.port == 0 ? node.tlsPort : node.port) (\(node.id))"
        return isHeldHere
            ? "\(start) their own shard at \(name), which takes no writes"
            : "\(start) the shard of slot \(homeSlot) at \(name)"
    }
}

struct StuckLocks {
    /// A transaction is stuck from this age on, unless it is a script that makes progress.
    static let ageMilliseconds: Int64 = 500

    private var groups: [(blocker: Blocker, locks: LockCounts)] = []
    /// The deadline of each waiting command.
    private var deadlines: [SessionAddress: Int64] = [:]
    private var called: [SessionAddress] = []

    var waitingCount: Int { deadlines.count }

    func blocker(of locks: LockSet) -> Blocker? { groups.first { $0.locks.overlaps(locks) }?.blocker }

    mutating func add(_ prepared: PreparedTransaction) {
        let index = groups.firstIndex { $0.blocker == prepared.blocker } ?? groups.count
        if index == groups.count { groups.append((prepared.blocker, LockCounts())) }
        groups[index].locks.add(prepared.locks)
    }

    mutating func extend(_ blocker: Blocker, by added: LockSet) {
        if let index = groups.firstIndex(where: { $0.blocker == blocker }) { groups[index].locks.extend(by: added) }
    }

    mutating func remove(_ prepared: PreparedTransaction) {
        for index in groups.indices where groups[index].blocker == prepared.blocker {
            groups[index].locks.remove(prepared.locks)
        }
        groups.removeAll(where: \.locks.isEmpty)
        callWaiters(dueAt: .max)
    }

    mutating func park(_ waiter: SessionAddress, until deadline: Int64) { deadlines[waiter] = deadline }
    mutating func leave(_ waiter: SessionAddress) { deadlines[waiter] = nil }

    /// Calls them in the order in which they came.
    mutating func callWaiters(dueAt time: Int64) {
        for (waiter, _) in deadlines.filter({ $0.value <= time }).sorted(by: {
            ($0.value, $0.key.id) < ($1.value, $1.key.id)
        }) {
            called.append(waiter)
            leave(waiter)
        }
    }

    /// Returns the waiters that must try again.
    mutating func takeCalled() -> [SessionAddress] { called.isEmpty ? [] : exchange(&called, with: []) }
}
