// Tests messages and invalidations on three simulated shards. The keys b, c and a are on the shards 0, 1 and 2.

import ApusEngine
import ApusProtocol
import Testing

@testable import ApusGateway
@testable import ApusNodeSimulator

@Suite struct `Subscribers of a gateway` {
    private let cluster = GatewayCluster()

    private func subscriber(_ line: String) -> SimulatedClient {
        let client = cluster[0].connect()
        client.send([line])
        cluster.run(milliseconds: 200)
        _ = client.receive()
        return client
    }

    @Test func `share one session on each member, and are all counted`() {
        let clients = (0..<5).map { _ in subscriber("SUBSCRIBE news") }
        #expect(cluster[1].gateway.figures.remoteSessionCount == 1)
        #expect(cluster.say("PUBLISH news x", on: 1) == ":5")
        cluster.run(milliseconds: 100)
        #expect(clients.allSatisfy { $0.receive() == "*3 $7 message $4 news $1 x".resp })
        for client in clients { client.send(["UNSUBSCRIBE"]) }
        cluster.run(milliseconds: 200)
        #expect(cluster.say("PUBLISH news x", on: 1) == ":0")
        #expect(cluster[1].gateway.figures.remoteSessionCount == 0)
    }

    @Test func `get no message that was on its way when they subscribed`() {
        let (early, late) = (subscriber("SUBSCRIBE news"), cluster[0].connect())
        _ = cluster[1].node.client().say("PUBLISH news x")
        late.send(["SUBSCRIBE news"])
        cluster.run(milliseconds: 200)
        #expect(early.receive() == "*3 $7 message $4 news $1 x".resp)
        #expect(late.receive() == "*3 $9 subscribe $4 news :1".resp)
    }

    @Test func `are known again after the loss of the links`() {
        let client = subscriber("PSUBSCRIBE n*")
        cluster.breakLinks()
        cluster.run(milliseconds: 500)
        #expect(cluster.say("PUBLISH news x", on: 2) == ":1")
        cluster.run(milliseconds: 100)
        #expect(client.receive() == "*4 $8 pmessage $2 n* $4 news $1 x".resp)
    }
}

@Suite struct `A tracking client of a gateway` {
    private static let flush = ">2 $10 invalidate _".resp
    private let cluster = GatewayCluster()

    private func client(_ options: Tracking.Options = [], reading lines: String...) -> SimulatedClient {
        cluster.run(milliseconds: 20)
        let client = cluster[0].connect()
        client.session.version = 3
        let tracking = Tracking(options, target: nil, prefixes: options.contains(.broadcast) ? [[]] : [])
        cluster[0].executor.tracker.setTracking(tracking, for: client.session)
        client.send(lines)
        cluster.run(milliseconds: 600)
        _ = client.receive()
        return client
    }

    private func pushes(of client: SimulatedClient, withinMilliseconds time: Int64 = 300) -> [UInt8] {
        cluster.run(milliseconds: time)
        return client.receive()
    }

    @Test(arguments: ["MGET a b c", "SUNION a b c"], ["a", "b", "c"])
    func `hears once of a key that it has read`(read: String, key: String) {
        let client = client(reading: read)
        cluster.say("SADD \(key) 1", "SADD \(key) 2", "SET other 1", on: 1)
        #expect(pushes(of: client) == ">2 $10 invalidate *1 $1 \(key)".resp)
    }

    @Test func `gets the old value before its invalidation`() {
        let client = client(reading: "GET a", "GET c")
        cluster.stopped = [2]
        client.send(["GET c", "SET {a}x 1"])
        for _ in 0..<5 { cluster.step() }
        _ = cluster[1].node.client().say("SET c 1")
        for _ in 0..<5 { cluster.step() }
        cluster.stopped = []
        #expect(pushes(of: client) == "_ +OK >2 $10 invalidate *1 $1 c".resp)
    }

    @Test(arguments: [Tracking.Options(), .broadcast])
    func `empties its cache when a link is lost`(options: Tracking.Options) {
        let client = client(options, reading: "GET a")
        cluster.breakLinks()
        #expect(pushes(of: client).starts(with: Self.flush))
    }

    @Test func `empties its cache when the owner is silent`() {
        let client = client(reading: "GET a")
        cluster.stopped = [2]
        #expect(pushes(of: client, withinMilliseconds: 1500) == Self.flush + ">2 $10 invalidate *1 $1 a".resp)
    }

    @Test func `hears of all shards with BCAST, but not of itself with NOLOOP`() {
        let client = client([.broadcast, .noLoop])
        client.send(["MSET a 1 b 1 c 1"])
        #expect(pushes(of: client) == "+OK".resp)
        for key in ["a", "b", "c"] {
            cluster.say("DEL \(key)")
            #expect(pushes(of: client) == ">2 $10 invalidate *1 $1 \(key)".resp)
        }
    }

    @Test func `has frames that survive damage`() throws {
        var random = Random(state: 69)
        let tracking = RemoteTracking.prefixes(["a".bytes, []], skipsOwnChanges: true)
        let change = SubscriptionChange(serial: 300, counts: [Topic(.pattern, "n*".bytes): 2])
        let (keys, age) = (InvalidatedKeys(keys: [[], "b".bytes]), KeyAge(slot: 16383, microseconds: 999_999))
        #expect(try tracking.encoded.withBytes { try RemoteTracking($0) } == tracking)
        #expect(try change.encoded.withBytes { try SubscriptionChange($0) } == change)
        #expect(keys.encoded.withBytes { InvalidatedKeys($0) } == keys && age.encoded.withBytes { KeyAge($0) } == age)
        for payload in [tracking.encoded, change.encoded, keys.encoded, age.encoded] {
            for _ in 0..<1000 {
                random.damage(payload).withBytes { bytes in
                    _ = (
                        try? RemoteTracking(bytes), try? SubscriptionChange(bytes), InvalidatedKeys(bytes),
                        RemoteOptions(bytes)
                    )
                    #expect(KeyAge(bytes)?.slot ?? 0 < slotCount)
                }
            }
        }
    }
}
