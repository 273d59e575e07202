// Tests when publishers wait for the cluster bus, and when the bus waits for the workers.

import ApusCluster
import Testing

@testable import ApusServer

@Suite struct `The flow of the bus` {
    private let link = LinkID(rawValue: 1)

    @Test func `holds publishers for a slow link, but not for one that takes nothing`() {
        var flow = BusFlow()

        flow.note(link, unsentByteCount: 2 << 20, sentAt: 1000)
        #expect([1100, 2000].map(flow.holdsPublishers) == [true, false])

        flow.note(link, unsentByteCount: 0, sentAt: 2000)
        #expect(!flow.holdsPublishers(at: 2000))
    }

    @Test func `waits for congested workers while they deliver, but not so long that heartbeats are missed`() {
        var flow = BusFlow()
        func reads(at now: Int64, deliveryCount: Int) -> Bool {
            flow.readLater(link)
            return flow.takeUnreadLinks(areWorkersCongested: true, deliveryCount: deliveryCount, at: now) == [link]
        }

        let whileStuck = [1000, 1010, 1100, 1260, 1261].map { reads(at: $0, deliveryCount: 1) }
        let afterwards = [1262, 1300, 1361].map { reads(at: $0, deliveryCount: Int($0)) }

        #expect(whileStuck == [true, false, true, true, true])
        #expect(afterwards == [false, false, true])
    }
}
