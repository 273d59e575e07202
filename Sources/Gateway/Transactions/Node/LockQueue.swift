// Decides who may use keys next: no one while they are locked, and then those who have waited, in their order.
//
// A command needs its keys for a moment only, so it passes whenever they are free. A transaction also lets everyone go
// first who waits for one of its keys. So neither starves.
//
// Such a transaction follows the last of those before it, and is looked at again only when that one leaves. So a long
// queue at one key costs each of its waiters no more than a short one.

internal import ApusEngine
internal import ApusProtocol

struct LockQueue {
    /// Numbers the requests in the order of their arrival.
    private typealias Ticket = Int

    private struct Request {
        let waiter: SessionAddress
        let locks: LockSet
        let holds: Bool
        /// When the waiter was told to try again.
        var calledAt: Int64?
        var previous: Ticket?
        var next: Ticket?
        /// The later requests that wait for this one. Some may have left.
        var followers: [Ticket] = []
    }

    /// A waiter that was called but does not come, for example because its slot has moved, then loses its place.
    private static let callMilliseconds: Int64 = 100

    private var locked = LockCounts()
    private var awaited = LockCounts()
    private var queue: [Ticket: Request] = [:]
    private var tickets: [SessionAddress: Ticket] = [:]
    private var ticketCount = 0
    private var last: Ticket?
    /// The requests that wait only for locks. Some may have left.
    private var front: [Ticket] = []
    private var called: [SessionAddress] = []

    var waitingCount: Int { queue.count }
    var isIdle: Bool { queue.isEmpty && locked.isEmpty }

    func isLocked(_ locks: LockSet) -> Bool { locked.overlaps(locks) }

    func isLockedOrAwaited(_ hash: UInt64, in slot: Int, of databases: DatabaseMask) -> Bool {
        locked.covers(hash, in: slot, of: databases) || awaited.covers(hash, in: slot, of: databases)
    }

    /// Returns whether the keys may be used or locked now. If not, a waiter that `waits` gets or keeps a place.
    mutating func admit(_ locks: LockSet, for waiter: SessionAddress, holds: Bool, waits: Bool, at now: Int64) -> Bool {
        assert(tickets.count == queue.count, "a session waits in one place")
        var request = tickets[waiter].flatMap { queue[$0] }
        if let former = request, former.locks != locks || former.holds != holds || !waits {
            leave(waiter, at: now)
            request = nil
        }
        let isBehindOthers = holds && (request.map { $0.calledAt == nil } ?? awaited.overlaps(locks))
        guard locked.overlaps(locks) || isBehindOthers else {
            if holds { locked.add(locks) }
            if request != nil { leave(waiter, at: now) }
            return true
        }
        if let ticket = tickets[waiter] {
            if queue[ticket]?.calledAt.take() != nil { front.append(ticket) }
        } else if waits {
            append(Request(waiter: waiter, locks: locks, holds: holds, previous: last), isBehindOthers: isBehindOthers)
        }
        return false
    }

    /// Whether the holder of `own` may have further locks at once. It passes only waiters that wait for it anyway.
    mutating func mayExtend(_ own: LockSet, by added: LockSet) -> Bool {
        guard !own.wholeDatabases.isSuperset(of: added.databases.union(added.wholeDatabases)) else { return true }
        if locked.overlaps(added) {
            locked.remove(own)
            defer { locked.add(own) }
            if locked.overlaps(added) { return false }
        }
        guard awaited.overlaps(added) else { return true }
        var (held, wanted) = (LockCounts(), LockCounts())
        held.add(own)
        wanted.add(added)
        return !queue.values.contains { !held.overlaps($0.locks) && wanted.overlaps($0.locks) }
    }

    mutating func extend(by added: LockSet) { locked.extend(by: added) }

    /// Locks keys without asking, as a primary or a file has done before.
    mutating func lock(_ locks: LockSet) { locked.add(locks) }

    mutating func release(_ locks: LockSet, at now: Int64) {
        locked.remove(locks)
        guard awaited.overlaps(locks) else { return }
        // Commands come first. After a transaction, they would all have to wait again.
        let waiting = exchange(&front, with: []).sorted()
        for holds in [false, true] {
            for ticket in waiting where queue[ticket]?.holds == holds { callIfFree(ticket, at: now) }
        }
    }

    mutating func leave(_ waiter: SessionAddress, at now: Int64) {
        guard let ticket = tickets.removeValue(forKey: waiter), let request = queue.removeValue(forKey: ticket) else {
            return
        }
        awaited.remove(request.locks)
        if let previous = request.previous { queue[previous]?.next = request.next }
        if let next = request.next { queue[next]?.previous = request.previous } else { last = request.previous }
        if queue.isEmpty { front = [] }
        for follower in request.followers.sorted() where !followEarlier(follower) { callIfFree(follower, at: now) }
    }

    /// Takes waiters out of the queue, and makes them ask again.
    mutating func dismiss(at now: Int64, where isDismissed: (LockSet) -> Bool) {
        let dismissed = waiters { isDismissed($0.locks) }
        called += dismissed
        for waiter in dismissed.reversed() { leave(waiter, at: now) }
    }

    mutating func dropAbsentWaiters(at now: Int64) {
        for waiter in waiters(where: { now - ($0.calledAt ?? now) > Self.callMilliseconds }) { leave(waiter, at: now) }
    }

    /// Returns the waiters that must try again.
    mutating func takeCalled() -> [SessionAddress] { called.isEmpty ? [] : exchange(&called, with: []) }

    private func waiters(where isChosen: (Request) -> Bool) -> [SessionAddress] {
        queue.filter { isChosen($0.value) }.sorted { $0.key < $1.key }.map(\.value.waiter)
    }

    private mutating func append(_ request: Request, isBehindOthers: Bool) {
        ticketCount += 1
        let ticket = ticketCount
        if let previous = exchange(&last, with: ticket) { queue[previous]?.next = ticket }
        queue[ticket] = request
        tickets[request.waiter] = ticket
        awaited.add(request.locks)
        if !isBehindOthers || !followEarlier(ticket) { front.append(ticket) }
    }

    /// Lets a request wait for the last one before it that has one of its keys. Returns false if there is none.
    private mutating func followEarlier(_ ticket: Ticket) -> Bool {
        guard let request = queue[ticket], request.previous != nil else { return false }
        var (wanted, earlier) = (LockCounts(), request.previous)
        wanted.add(request.locks)
        while let other = earlier.flatMap({ queue[$0] }), !wanted.overlaps(other.locks) { earlier = other.previous }
        if let earlier { queue[earlier]?.followers.append(ticket) }
        return earlier != nil
    }

    private mutating func callIfFree(_ ticket: Ticket, at now: Int64) {
        guard let request = queue[ticket] else { return }
        guard !locked.overlaps(request.locks) else { return front.append(ticket) }
        queue[ticket]?.calledAt = now
        called.append(request.waiter)
    }
}
