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

        #expect(!feeds.canFeed(upTo: 11))
        replica.phase = .online
        #expect(feeds.canFeed(upTo: 11) && !feeds.canFeed(upTo: 10))
        replica.isSocketFull = true
        #expect(!feeds.canFeed(upTo: 11))
    }
}
