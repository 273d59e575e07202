// Tests the jobs of the gateway on three simulated shards. The replies are those of one Redis.

import ApusConfiguration
import ApusEngine
import ApusGateway
import Testing

@testable import ApusNodeSimulator

@Suite struct `A simulated gateway` {
    private let cluster = GatewayCluster()

    @Test(arguments: 0..<3)
    func `keeps the order of a pipeline`(entry: Int) {
        #expect(cluster.say("SET a 1", "INCR b", "INCR a", "GET c", "GET a", on: entry) == "+OK :1 :2 $-1 $1 2")
        #expect(cluster[2].node.client().say("GET a") == "$1 2")
    }

    @Test(arguments: [false, true])
    func `splits a command and merges its replies`(isPerKey: Bool) {
        cluster[0].gateway.settings.consistency = isPerKey ? .perKey : .strict

        #expect(cluster.say("MSET a 1 b 2 {a}x 3", "MGET b a c {a}x b") == "+OK *5 $1 2 $1 1 $-1 $1 3 $1 2")
        #expect(cluster.say("DEL a b c", "DBSIZE") == ":2 :1")
    }

    @Test func `sends no write to an owner that has stopped during an idle time`() {
        let client = cluster[0].connect()
        client.send(["GET a"])
        cluster.run(milliseconds: 12_000)
        cluster.stopped = [2]
        cluster.run(milliseconds: 2000)
        client.send(["INCR a"])
        cluster.run(milliseconds: 1000)
        cluster.breakLinks()
        cluster.stopped = []
        #expect(cluster.replies(to: client) == "$-1 :1")
    }

    @Test func `scans all shards`() {
        #expect(cluster.say("MSET a 1 b 2 c 3", "SCAN 0") == "+OK *2 $1 0 *3 $1 b $1 c $1 a")
    }

    @Test func `runs a script on keys of two shards`() {
        let script = #"EVAL "return redis.call('INCRBY', KEYS[2], redis.call('GETDEL', KEYS[1]))" 2 a c"#

        #expect(cluster.say("MSET a 5 c 1", script, "MGET a c") == "+OK :6 *2 $-1 $1 6")
    }

    @Test func `fails a transaction whose watched key has changed`() {
        let client = cluster[0].connect()
        client.send(["WATCH a c"])
        cluster.replies(to: client)
        cluster.say("SET c 1")

        client.send(["MULTI", "SET b 1", "EXEC", "EXISTS b"])

        #expect(cluster.replies(to: client) == "+OK +QUEUED *-1 :0")
    }

    @Test func `pops one element for a client that waits on two shards`() {
        let client = cluster[0].connect()
        client.send(["BLPOP a c 0"])
        cluster.run(milliseconds: 400)

        cluster.say("RPUSH c x y")

        #expect(cluster.replies(to: client) == "*2 $1 c $1 x")
        #expect(cluster.say("LLEN c") == ":1")
    }

    @Test func `delivers a message of another node once`() {
        let client = cluster[0].connect()
        client.send(["SUBSCRIBE news"])
        cluster.replies(to: client)

        cluster.say("PUBLISH news x", on: 1)
        cluster.run(milliseconds: 200)

        #expect(cluster.replies(to: client) == "*3 $7 message $4 news $1 x")
    }

    @Test func `follows a slot whose move the entry node has not heard of`() {
        cluster.adopt(GatewayCluster.maps(["0-5460", "5461-16000", "16001-16383"]), on: [1, 2])

        #expect(cluster.say("INCR a", "INCR a") == ":1 :2")
        #expect(cluster[1].node.client().say("GET a") == "$1 2")
    }

    @Test(arguments: 0..<16)
    func `leaves a transaction whole or absent if the links break`(stepCount: Int) {
        let client = cluster[0].connect()
        client.send(["MSET a 1 c 1"])
        for _ in 0..<stepCount { cluster.step() }

        cluster.breakLinks()

        let allowed = cluster.replies(to: client) == "+OK" ? [":2"] : [":0", ":2"]
        #expect(allowed.contains(cluster.say("EXISTS a c")))
    }
}
