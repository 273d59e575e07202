// Decides who may use keys next: no one while they are reserved, and then those who have waited, in their order.
//
// A command needs its keys for a moment only, so it passes whenever they are free. A reservation also lets everyone go
// first who waits for one of its keys. So neither starves.

/// A session that may have to wait.
public struct Waiter: Hashable, Sendable {
    public let worker: Int
    public let session: Int64

    public init(worker: Int, session: Int64) { (self.worker, self.session) = (worker, session) }
}

struct Turnstile {
    private struct Place {
        let waiter: Waiter
        let footprint: Footprint
        let reserves: Bool
        /// When the waiter was told to try again.
        var calledAt: Int64?
    }

    /// A waiter that was called but does not come, for example because its slot has moved, then loses its place.
    private static let callMilliseconds: Int64 = 100

    private var reserved = Claims()
    private var awaited = Claims()
    private var queue: [Place] = []
    private var waiters: Set<Waiter> = []
    private var called: [Waiter] = []

    var waitingCount: Int { queue.count }
    var isIdle: Bool { queue.isEmpty && reserved.isEmpty }

    func isReserved(_ footprint: Footprint) -> Bool { reserved.overlaps(footprint) }

    /// Returns whether the keys may be used or reserved now. If not, a waiter that `waits` gets or keeps a place.
    mutating func admit(_ footprint: Footprint, for waiter: Waiter, reserves: Bool, waits: Bool, at now: Int64) -> Bool
    {
        var place = waiters.contains(waiter) ? queue.firstIndex { $0.waiter == waiter } : nil
        if let index = place, queue[index].footprint != footprint || queue[index].reserves != reserves || !waits {
            leave(waiter, at: now)
            place = nil
        }
        let isBehindOthers = reserves && (place.map { queue[$0].calledAt == nil } ?? awaited.overlaps(footprint))
        guard reserved.overlaps(footprint) || isBehindOthers else {
            if reserves { reserved.add(footprint) }
            if place != nil { leave(waiter, at: now) }
            return true
        }
        if let place {
            queue[place].calledAt = nil
        } else if waits {
            queue.append(Place(waiter: waiter, footprint: footprint, reserves: reserves))
            waiters.insert(waiter)
            awaited.add(footprint)
        }
        return false
    }

    /// Reserves keys without asking, as a primary or a file has done before.
    mutating func reserve(_ footprint: Footprint) { reserved.add(footprint) }

    mutating func release(_ footprint: Footprint, at now: Int64) {
        reserved.remove(footprint)
        if awaited.overlaps(footprint) { callNext(at: now) }
    }

    mutating func leave(_ waiter: Waiter, at now: Int64) {
        guard waiters.remove(waiter) != nil, let index = queue.firstIndex(where: { $0.waiter == waiter }) else {
            return
        }
        let footprint = queue.remove(at: index).footprint
        awaited.remove(footprint)
        if awaited.overlaps(footprint) { callNext(at: now) }
    }

    mutating func dropLatecomers(at now: Int64) {
        for place in queue where now - (place.calledAt ?? now) > Self.callMilliseconds { leave(place.waiter, at: now) }
    }

    /// Returns the waiters that must try again.
    mutating func takeCalled() -> [Waiter] { called.isEmpty ? [] : exchange(&called, with: []) }

    private mutating func callNext(at now: Int64) {
        // The earlier places are counted only as far as needed. For a hot key, the first one is enough.
        var (claims, claimedCount) = (Claims(), 0)
        for index in queue.indices where queue[index].calledAt == nil && !reserved.overlaps(queue[index].footprint) {
            let place = queue[index]
            while place.reserves, claimedCount < index, !claims.overlaps(place.footprint) {
                claims.add(queue[claimedCount].footprint)
                claimedCount += 1
            }
            guard !place.reserves || !claims.overlaps(place.footprint) else { continue }
            queue[index].calledAt = now
            called.append(place.waiter)
        }
    }
}
