// Tests commands that take long and therefore leave their worker: their replies, and their effects on other clients.

import ApusCommands
import ApusKeyspace
import ApusNodeSimulator
import ApusProtocol
import Testing

@testable import ApusEngine

/// The smallest number of visited elements that makes a command count as long.
private let count = Call.longVisit + 1

/// A node with five large values: the list `l`, the sets `s` and `t`, the sorted set `z` and the hash `h`.
private func nodeWithLargeValues(workers: Int = 1) -> (TestNode, TestClient) {
    let node = TestNode(workers: workers)
    let client = node.client()
    let numbers = (0..<count).map(String.init)
    client.call(["RPUSH", "l"] + numbers)
    client.call(["SADD", "s"] + numbers)
    client.call(["SADD", "t"] + numbers.map { $0 + "0" })
    client.call(["ZADD", "z"] + numbers.flatMap { [$0, $0] })
    client.call(["HSET", "h"] + numbers.flatMap { ["f" + $0, $0] })
    return (node, client)
}

extension TestClient {
    @discardableResult
    fileprivate func call(_ words: [String]) -> [UInt8] {
        let request = ReplyBuffer()
        request.array(words.count)
        for word in words { request.bulk(word) }
        return send(request.unsent)
    }
}

@Suite struct `A long command` {
    @Test func `has the same reply as in a transaction, which stays on its worker`() {
        let (node, client) = nodeWithLargeValues()
        for command in [
            "SMEMBERS s", "HGETALL h", "HKEYS h", "HVALS h", "LRANGE l 0 -1", "ZRANGE z 0 -1 WITHSCORES",
            "ZREVRANGEBYSCORE z +inf -inf", "DUMP z", "SORT l DESC LIMIT 1 3", "SORT_RO s ALPHA", "SORT z STORE d",
            "SINTER s t", "SINTERCARD 2 s t", "SINTERSTORE d s t", "SUNION s t", "SUNIONSTORE d s t s", "SDIFF s t",
            "SDIFFSTORE d t s", "ZUNION 2 z s WITHSCORES", "ZUNIONSTORE z 2 z s WEIGHTS 1 0", "ZINTER 2 z s",
            "ZINTERCARD 2 z s", "ZDIFF 2 z t", "ZRANGESTORE d z 0 -1", "COPY z d REPLACE",
        ] {
            #expect(client.say(command) == "", "\(command) has not left the worker")
            node.runThreads()
            let reply = client.lateReply ?? "none"

            #expect(client.say("MULTI", command, "EXEC") == "+OK +QUEUED *1 " + reply, "\(command)")
        }
        #expect(client.say("LRANGE l 0 1", "SMEMBERS none", "SINTERCARD 2 s none") == "*2 $1 0 $1 1 *0 :0")
        node.checkInvariants()
    }

    @Test(arguments: [1, 2])
    func `delays only clients that need its keys`(workers: Int) {
        let (node, client) = nodeWithLargeValues(workers: workers)
        let (near, far) = (node.client(), node.client(on: workers - 1))

        #expect(client.say("SORT l STORE d", "GET a") == "")
        #expect(near.say("SET a 1", "GET a", "SCARD s") == "+OK $1 1 :\(count)")
        #expect(near.say("LLEN l", "GET a") == "")
        #expect(far.say("GET a", "DBSIZE", "KEYS l", "EXISTS d") == "$1 1 :6 *1 $1 l")
        node.runThreads()

        #expect(client.lateReply == ":\(count)")
        #expect(client.say() == "$1 1")
        #expect(near.say() == ":\(count) $1 1")
        #expect(far.say() == ":1")
        node.checkInvariants()
    }

    @Test func `makes commands about all values wait`() {
        let (node, client) = nodeWithLargeValues()
        let other = node.client()
        client.say("SMEMBERS s")

        #expect(other.say("FLUSHALL") == "")
        node.runThreads()

        #expect(client.lateReply?.hasPrefix("*\(count) ") == true)
        #expect(other.say("DBSIZE") == "+OK :0")
    }

    @Test func `serves clients that wait for its result, and breaks watches of it`() {
        let (node, client) = nodeWithLargeValues()
        let (waiting, watching) = (node.client(), node.client())
        waiting.say("BZPOPMIN d 0")
        watching.say("WATCH d z", "MULTI", "SET a 1")

        client.say("ZUNIONSTORE d 1 z")
        node.runThreads()

        #expect(waiting.lateReply == "*3 $1 d $1 0 $1 0")
        #expect(watching.say("EXEC") == "*-1")
        #expect(client.say("ZCARD d") == ":\(count - 1)")
    }

    @Test func `keeps the expiry of its keys, and does not let them expire meanwhile`() {
        let (node, client) = nodeWithLargeValues()
        client.say("PEXPIRE z 5", "PEXPIRE h 50000")

        client.say("ZUNIONSTORE d 1 z")
        node.advance(milliseconds: 10)
        node.expireEverything()
        node.runThreads()

        #expect(client.lateReply == ":\(count)")
        #expect(client.say("EXISTS z", "ZCARD d") == ":0 :\(count)")
        client.say("HGETALL h")
        node.runThreads()
        #expect(client.say("PTTL h") == ":49990")
    }

    @Test func `returns its keys if its client has disconnected`() {
        let (node, client) = nodeWithLargeValues()
        client.say("SUNIONSTORE d s t")
        client.leave()
        node.runThreads()

        #expect(client.lateReply == nil)
        #expect(node.client().say("SCARD s", "SCARD d") == ":\(count) :\(2 * count - count / 10)")
    }

    @Test func `waits if there are already as many long commands as workers`() {
        let (node, client) = nodeWithLargeValues()
        let second = node.client()
        client.say("SMEMBERS s")

        #expect(second.say("SMEMBERS t") == "")
        #expect(node.threadCount == 1)
        #expect(node.client().say("SCARD t") == ":\(count)")
        node.runThreads()

        #expect(second.say() == "")
        node.runThreads()
        #expect(second.lateReply?.hasPrefix("*\(count) ") == true)
    }

    @Test func `is recorded when its changes take effect`() {
        let (node, client) = nodeWithLargeValues()
        let copy = Copy(of: node)
        client.say("COPY l m")
        node.runThreads()
        client.say("RPUSH m x")

        #expect(copy.groups == [["COPY"], ["RPUSH"]])
        #expect(copy.refusals == [])
    }
}
