// How long a primary can be sure that no automatic failover has replaced it. docs/internals/lease.md has the proof.
//
// A contact is proof that another primary has heard from this node. The time of a contact is the moment when this node
// sent the message that was answered. The other primary cannot suspect this node until one node timeout after that
// moment. Clocks must run at nearly the same speed, but need not show the same time.

/// The period in which a majority of the primaries has heard from this node within the node timeout. During this
/// period, no majority can have declared this node dead.
struct Lease: Sendable {
    /// The conditions on which the lease of a primary depends.
    struct Terms {
        /// The number of other primaries that must have heard from this one.
        let contactsNeeded: Int
        /// Whether this node owns slots. A primary without slots needs no lease. It still collects contacts, so that it can
        /// serve clients as soon as it gets a slot.
        let ownsSlots: Bool
        let nodeTimeout: Duration
        /// Whether every majority includes one of the contacts even if one contact is missing, as with an even number
        /// of voters.
        var canSpareContact = false
    }

    var contacts = Contacts()
    /// When the lease ends. Nil if this node needs no lease, for example because it owns no slots or is the only voter.
    private(set) var end: Instant?
    /// Whether this node has held a lease since it began to need one. Only the end of a lease that was held counts as a
    /// lapse.
    private var wasHeld = false
    /// Whether the lease has ended since `takeLapse` was last called, even for a moment.
    private var hasLapsed = false
    /// The number of contacts that were needed when they were last counted, and the time of the next count.
    private var contactsNeeded = 0
    private var countDue = Instant(milliseconds: .min)

    /// The greatest tolerated clock drift, in percent. A typical clock drifts by 0.01 %, and by 0.05 % while it is
    /// being corrected.
    static let allowedDriftPercent = 1

    /// Leases are disabled below this node timeout. A shorter lease could end before the next tick (every 100 ms)
    /// renews it, and a healthy node would refuse clients.
    static let leastNodeTimeout = Duration.milliseconds(500)

    /// How long the lease lasts after a contact. It is shorter than the node timeout, because this node's clock may be
    /// too slow and that of the other node too fast.
    static func duration(nodeTimeout: Duration) -> Duration {
        nodeTimeout * (100 - allowedDriftPercent) / (100 + allowedDriftPercent)
    }

    /// The age at which a contact is renewed: half the node timeout, or less if the lease then outlasts a stall of two
    /// seconds. The renewal itself can take half a second.
    static func renewalAge(nodeTimeout: Duration) -> Duration {
        let margin = duration(nodeTimeout: nodeTimeout) - .milliseconds(2500)
        return margin >= nodeTimeout / 8 ? min(margin, nodeTimeout / 2) : nodeTimeout / 2
    }

    /// Whether the lease lets this node serve clients.
    func isHeld(at now: Instant) -> Bool { end.map { now < $0 } ?? true }

    /// Returns whether the lease has ended since the last call, even for a moment.
    mutating func takeLapse() -> Bool {
        defer { hasLapsed = false }
        return hasLapsed
    }

    /// Records whether the lease has lapsed, and decides whether its end must be computed again.
    ///
    /// Counting the contacts at every tick is too much work with hundreds of voters. So they are counted up to 25 times
    /// per node timeout, and at once if the lease is missing or `contactsNeeded` has changed.
    ///
    /// - Parameter terms: nil if this node would need no lease even with slots.
    /// - Returns: true if the caller must call `count` now.
    mutating func update(_ terms: Terms?, at now: Instant) -> Bool {
        if !isHeld(at: now), wasHeld { hasLapsed = true }
        if terms?.ownsSlots != true { end = nil }
        if let terms {
            let isUrgent = terms.ownsSlots && (end == nil || !isHeld(at: now))
            if now >= countDue || terms.contactsNeeded != contactsNeeded || isUrgent { return true }
        }
        noteHeld(at: now)
        return false
    }

    /// Makes the next `update` ask for a count.
    mutating func countAgain() { countDue = Instant(milliseconds: .min) }

    /// Computes the end of the lease.
    ///
    /// - Parameter contacts: the last contact with each of the other voting primaries, in any order.
    mutating func count(_ contacts: [Instant], _ terms: Terms, at now: Instant) {
        countDue = now + terms.nodeTimeout / 25
        contactsNeeded = terms.contactsNeeded
        if terms.ownsSlots {
            let latestFirst = contacts.sorted(by: >)
            func limit(by count: Int) -> Instant {
                guard count > 0 else { return Instant(milliseconds: .max) }
                guard count <= latestFirst.count else { return now }
                return latestFirst[count - 1] + Lease.duration(nodeTimeout: terms.nodeTimeout)
            }
            // A promoted replica may not have answered yet. The lease is not extended then, but need not be cut short.
            let kept = terms.canSpareContact ? end.map { min($0, limit(by: contactsNeeded - 1)) } : nil
            end = max(limit(by: contactsNeeded), kept ?? Instant(milliseconds: .min))
        }
        noteHeld(at: now)
    }

    private mutating func noteHeld(at now: Instant) { wasHeld = end != nil && (wasHeld || isHeld(at: now)) }
}

extension ClusterConfiguration {
    /// Whether primaries need a lease.
    var hasLeases: Bool { needsLease && nodeTimeout >= Lease.leastNodeTimeout }
}
