// Tests client tracking without connections: which clients are told about a change, and what is forgotten.

import ApusConfiguration
import ApusNodeSimulator
import Testing

@testable import ApusEngine

@Suite struct `Client tracking` {
    /// Returns a RESP3 client with tracking on. Tracking is set directly, because CLIENT TRACKING is part of `Server`.
    private func tracker(
        _ node: TestNode,
        on worker: Int = 0,
        _ options: Tracking.Options = [],
        prefixes: [String] = []
    ) -> TestClient {
        let client = node.client(on: worker)
        client.session.version = 3
        let prefixes = prefixes.map { Array($0.utf8) }
        node.executors[worker].tracker.setTracking(
            Tracking(options, target: nil, prefixes: prefixes),
            for: client.session
        )
        return client
    }

    @Test(arguments: [1, 4])
    func `tells a client once that a key has changed`(workers: Int) {
        let node = TestNode(workers: workers)
        let (client, other) = (tracker(node), node.client(on: workers - 1))
        client.say("GET a", "MGET b c")
        other.say("SET x 1", "SET a 1", "SET a 2", "DEL b", "RPUSH c 1")

        #expect(client.pushes == ">2 $10 invalidate *1 $1 a >2 $10 invalidate *1 $1 c")
        #expect(node.core.trackingTotals.keyCount == 1)
        other.say("FLUSHALL")
        #expect(client.pushes == ">2 $10 invalidate _")
        #expect(node.core.trackingTotals.keyCount == 0)
        #expect(node.core.trackingTotals.itemCount == 0)
    }

    @Test(arguments: [1, 4])
    func `tells a client about all keys with a prefix in one message`(workers: Int) {
        let node = TestNode(workers: workers)
        let client = tracker(node, .broadcast, prefixes: ["a", "bc"])
        let own = tracker(node, [.broadcast, .noLoop], prefixes: [""])
        node.client(on: workers - 1).say("MSET b 1 bc 1 x 1")
        #expect(client.pushes == ">2 $10 invalidate *1 $2 bc")
        #expect(own.pushes == ">2 $10 invalidate *3 $1 b $2 bc $1 x")

        own.say("SET a 1")
        #expect(own.pushes == nil)
        #expect(client.pushes == ">2 $10 invalidate *1 $1 a")
    }

    @Test func `forgets keys above the limit, and tells the clients`() {
        let node = TestNode(workers: 2)
        node.configure { $0.trackingTableMaxKeys = 3 }
        let client = tracker(node)
        for number in 0..<50 { client.say("GET \(number)") }

        // The limit can be exceeded: a read drops tracked keys only in its own partition, and spares its own key.
        let told = client.pushes?.split(separator: ">").count ?? 0
        #expect(node.core.trackingTotals.keyCount == 50 - told)
        #expect(told > 30)
    }

    @Test func `ends with the client`() {
        let node = TestNode(workers: 2)
        let clients = [tracker(node), tracker(node, on: 1, .broadcast, prefixes: ["a"])]
        clients[0].say("GET a")
        for client in clients { client.leave() }

        #expect(node.core.broadcasts.prefixCount == 0)
        #expect(node.executors.allSatisfy { $0.tracker.clientCount == 0 })
        node.client().say("SET a 1")
        #expect(node.core.trackingTotals.keyCount == 0)
    }
}
