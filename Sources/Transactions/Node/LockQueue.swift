// Decides who may use keys next: no one while they are locked, and then those who have waited, in their order.
//
// A command needs its keys for a moment only, so it passes whenever they are free. A transaction also lets everyone go
// first who waits for one of its keys. So neither starves.

internal import ApusEngine

struct LockQueue {
    private struct Request {
        let waiter: SessionAddress
        let locks: LockSet
        let holds: Bool
        /// When the waiter was told to try again.
        var calledAt: Int64?
    }

    /// A waiter that was called but does not come, for example because its slot has moved, then loses its place.
    private static let callMilliseconds: Int64 = 100

    private var locked = LockCounts()
    private var awaited = LockCounts()
    private var queue: [Request] = []
    private var waiters: Set<SessionAddress> = []
    private var called: [SessionAddress] = []

    var waitingCount: Int { queue.count }
    var isIdle: Bool { queue.isEmpty && locked.isEmpty }

    func isLocked(_ locks: LockSet) -> Bool { locked.overlaps(locks) }

    /// Returns whether the keys may be used or locked now. If not, a waiter that `waits` gets or keeps a place.
    mutating func admit(_ locks: LockSet, for waiter: SessionAddress, holds: Bool, waits: Bool, at now: Int64) -> Bool {
        assert(waiters.count == queue.count, "a session waits in one place")
        var request = waiters.contains(waiter) ? queue.firstIndex { $0.waiter == waiter } : nil
        if let index = request, queue[index].locks != locks || queue[index].holds != holds || !waits {
            leave(waiter, at: now)
            request = nil
        }
        let isBehindOthers = holds && (request.map { queue[$0].calledAt == nil } ?? awaited.overlaps(locks))
        guard locked.overlaps(locks) || isBehindOthers else {
            if holds { locked.add(locks) }
            if request != nil { leave(waiter, at: now) }
            return true
        }
        if let request {
            queue[request].calledAt = nil
        } else if waits {
            queue.append(Request(waiter: waiter, locks: locks, holds: holds))
            waiters.insert(waiter)
            awaited.add(locks)
        }
        return false
    }

    /// Whether the holder of `own` may have further locks at once. It passes only waiters that wait for it anyway.
    mutating func mayExtend(_ own: LockSet, by added: LockSet) -> Bool {
        guard !own.isEverything else { return true }
        if locked.overlaps(added) {
            locked.remove(own)
            defer { locked.add(own) }
            if locked.overlaps(added) { return false }
        }
        guard awaited.overlaps(added) else { return true }
        var (held, wanted) = (LockCounts(), LockCounts())
        held.add(own)
        wanted.add(added)
        return !queue.contains { !held.overlaps($0.locks) && wanted.overlaps($0.locks) }
    }

    mutating func extend(by added: LockSet) { locked.extend(by: added) }

    /// Locks keys without asking, as a primary or a file has done before.
    mutating func lock(_ locks: LockSet) { locked.add(locks) }

    mutating func release(_ locks: LockSet, at now: Int64) {
        locked.remove(locks)
        if awaited.overlaps(locks) { callNext(at: now) }
    }

    mutating func leave(_ waiter: SessionAddress, at now: Int64) {
        guard waiters.remove(waiter) != nil, let index = queue.firstIndex(where: { $0.waiter == waiter }) else {
            return
        }
        let locks = queue.remove(at: index).locks
        awaited.remove(locks)
        if awaited.overlaps(locks) { callNext(at: now) }
    }

    /// Takes waiters out of the queue, and makes them ask again.
    mutating func dismiss(at now: Int64, where isDismissed: (LockSet) -> Bool) {
        for request in queue where isDismissed(request.locks) {
            waiters.remove(request.waiter)
            awaited.remove(request.locks)
            called.append(request.waiter)
        }
        queue.removeAll { [waiters] in !waiters.contains($0.waiter) }
        callNext(at: now)
    }

    mutating func dropAbsentWaiters(at now: Int64) {
        for request in queue where now - (request.calledAt ?? now) > Self.callMilliseconds {
            leave(request.waiter, at: now)
        }
    }

    /// Returns the waiters that must try again.
    mutating func takeCalled() -> [SessionAddress] { called.isEmpty ? [] : exchange(&called, with: []) }

    private mutating func callNext(at now: Int64) {
        // The earlier places are counted only as far as needed. For a hot key, the first one is enough.
        var (earlier, earlierCount) = (LockCounts(), 0)
        for index in queue.indices where queue[index].calledAt == nil && !locked.overlaps(queue[index].locks) {
            let request = queue[index]
            while request.holds, earlierCount < index, !earlier.overlaps(request.locks) {
                earlier.add(queue[earlierCount].locks)
                earlierCount += 1
            }
            guard !request.holds || !earlier.overlaps(request.locks) else { continue }
            queue[index].calledAt = now
            called.append(request.waiter)
        }
    }
}
