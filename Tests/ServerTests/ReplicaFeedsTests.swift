// Tests when a worker has changes to send to its replicas.

import ApusEngine
import Testing

@testable import ApusServer

@Suite struct `Replica feeds` {
    @Test func `list a replica once`() {
        var feeds = ReplicaFeeds()
        let (first, second) = (makeClient(1, role: .replica(Replica())), makeClient(2, role: .replica(Replica())))

        for client in [first, second, second] { feeds.add(client) }
        feeds.remove(first)

        #expect(feeds.clients.map(\.id) == [2])
    }

    @Test func `feed only an online replica that is behind and has room`() {
        var feeds = ReplicaFeeds()
        let replica = Replica()
        feeds.add(makeClient(role: .replica(replica)))
        (replica.phase, replica.offset) = (.loads, 10)

        func nextTime(upTo end: Int64) -> Int64? { feeds.nextTime(upTo: end) { _, bytes in 100 + bytes.lowerBound } }

        #expect(nextTime(upTo: 11) == nil)
        replica.phase = .online
        #expect(nextTime(upTo: 11) == 110 && nextTime(upTo: 10) == nil)
        replica.isSocketFull = true
        #expect(nextTime(upTo: 11) == nil)
    }
}
