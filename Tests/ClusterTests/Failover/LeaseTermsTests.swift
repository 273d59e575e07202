// Tests `Lease`, the time during which a primary may serve clients: when it ends, and when the contacts (answers from
// other primaries) must be counted again.

import Testing

@testable import ApusCluster

@Suite struct `A lease` {
    private let start = Instant(milliseconds: 1_000_000)

    private func terms(needed: Int = 2, ownsSlots: Bool = true) -> Lease.Terms {
        Lease.Terms(contactsNeeded: needed, ownsSlots: ownsSlots, nodeTimeout: .milliseconds(10_100))
    }

    /// The end of the lease, given the age of each contact in milliseconds.
    private func end(afterContacts ages: [Int], _ terms: Lease.Terms) -> Instant? {
        var lease = Lease()
        _ = lease.update(terms, at: start)
        lease.count(ages.map { start - .milliseconds($0) }, terms, at: start)
        return lease.end
    }

    @Test func `ends a node timeout after the oldest contact that a majority needs, less two percent`() {
        #expect(end(afterContacts: [300, 100, 200], terms()) == start + .milliseconds(9900 - 200))
        #expect(end(afterContacts: [100], terms()) == start, "there are too few contacts")
        #expect(end(afterContacts: [100, 200], terms(ownsSlots: false)) == nil, "the node needs no lease")
    }

    @Test func `needs a new count of contacts after a twenty-fifth of the node timeout, or when the terms change`() {
        var lease = Lease()
        _ = lease.update(terms(), at: start)
        lease.count([start, start], terms(), at: start)

        let areDue = [(2, 403), (3, 403), (2, 404)].map { needed, time in
            lease.update(terms(needed: needed), at: start + .milliseconds(time))
        }

        #expect(areDue == [false, true, true])
    }

    @Test(arguments: [(true, 9900), (false, 500)])
    func `keeps its end without one contact only if the voters are even`(areEven: Bool, expected: Int) {
        var (lease, terms) = (Lease(), terms())
        terms.canSpareContact = areEven
        lease.count([start, start], terms, at: start)

        lease.count([start + .milliseconds(400)], terms, at: start + .milliseconds(500))

        #expect(lease.end == start + .milliseconds(expected))
    }

    @Test func `ends at once without two contacts, also if the voters are even`() {
        var (lease, terms) = (Lease(), terms())
        terms.canSpareContact = true
        lease.count([start, start], terms, at: start)

        lease.count([], terms, at: start + .milliseconds(500))

        #expect(lease.end == start + .milliseconds(500))
    }

    @Test func `reports once that it has ended`() {
        var lease = Lease()
        _ = lease.update(terms(), at: start)
        lease.count([start, start], terms(), at: start)
        let before = lease.takeLapse()

        _ = lease.update(terms(), at: start + .milliseconds(9900))
        let lapses = [lease.takeLapse(), lease.takeLapse()]

        #expect(!before && lapses == [true, false])
    }
}
