// Tests publish/subscribe without sockets: delivery, cleanup after a disconnect, patterns, and keyspace notifications.

import ApusConfiguration
import ApusNodeSimulator
import ApusProtocol
import Testing

@testable import ApusEngine

@Suite struct `Publish/subscribe` {
    @Test(arguments: [1, 4])
    func `reaches the subscribers of all workers`(workers: Int) {
        let node = TestNode(workers: workers)
        let clients = (0..<4).map { node.client(on: $0 % workers) }
        clients[0].say("SUBSCRIBE news")
        clients[1].say("PSUBSCRIBE n*s")
        clients[2].say("SUBSCRIBE other", "PSUBSCRIBE x*")

        #expect(clients[3].say("PUBLISH news hello") == ":2")
        #expect(clients[0].pushes == "*3 $7 message $4 news $5 hello")
        #expect(clients[1].pushes == "*4 $8 pmessage $3 n*s $4 news $5 hello")
        #expect(clients[2].pushes == nil)
    }

    @Test func `gives RESP3 clients a push`() {
        let node = TestNode()
        let (client, other) = (node.client(), node.client())
        client.session.version = 3

        #expect(client.say("SUBSCRIBE a b") == ">3 $9 subscribe $1 a :1 >3 $9 subscribe $1 b :2")
        other.say("PUBLISH b x")
        #expect(client.pushes == ">3 $7 message $1 b $1 x")
    }

    @Test func `does not give a new subscriber an earlier message`() {
        let node = TestNode(workers: 2)
        let (early, late) = (node.client(on: 0), node.client(on: 0))
        early.say("SUBSCRIBE a")

        // The first worker has not handled the message yet when the second client subscribes.
        let executor = node.executors[1]
        Array("x".utf8).withBytes { message in
            Array("a".utf8).withBytes { _ = executor.broker.deliver(message, to: $0) }
        }
        late.say("SUBSCRIBE a")

        #expect(early.pushes == "*3 $7 message $1 a $1 x")
        #expect(late.pushes == nil)
    }

    @Test func `leaves nothing behind when clients disconnect`() {
        let node = TestNode(workers: 2)
        let clients = (0..<10).map { node.client(on: $0 % 2) }
        for client in clients { client.say("SUBSCRIBE a b", "PSUBSCRIBE a* *", "SSUBSCRIBE c") }
        #expect(clients[0].session.subscriptionByteCount > 0)
        for client in clients { client.leave() }

        #expect(node.core.channels.isEmpty)
        #expect(clients.allSatisfy { !$0.session.isSubscriber && $0.session.subscriptionByteCount == 0 })
        #expect(node.client().say("PUBLISH a x", "PUBSUB NUMPAT", "PUBSUB CHANNELS") == ":0 :0 *0")
    }

    @Test func `subscribes clients in a transaction`() {
        let node = TestNode()
        let (client, other) = (node.client(), node.client())

        #expect(
            client.say("MULTI", "SUBSCRIBE a", "SET k v", "EXEC", "GET k") == """
                +OK +QUEUED +QUEUED *2 *3 $9 subscribe $1 a :1 +OK -ERR Can't execute 'get': only (P|S)SUBSCRIBE / \
                (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context
                """
        )
        #expect(other.say("MULTI", "PUBLISH a 1", "PUBLISH a 2", "EXEC") == "+OK +QUEUED +QUEUED *2 :1 :1")
        #expect(client.pushes == "*3 $7 message $1 a $1 1 *3 $7 message $1 a $1 2")
    }
}

@Suite struct `The index of patterns` {
    private func matches(_ patterns: [String], _ channel: String) -> [String] {
        var index = PatternIndex()
        let channels = patterns.map { pattern in
            Channel(Array(pattern.utf8).withBytes { HashableBytes($0) }, .pattern, workerCount: 1)
        }
        channels.forEach { index.insert($0) }
        var found: [String] = []
        Array(channel.utf8).withBytes { bytes in
            index.forEachMatch(bytes) { found.append(String(decoding: $0.name.bytes, as: UTF8.self)) }
        }
        channels.forEach { index.remove($0) }
        Array(channel.utf8).withBytes { bytes in index.forEachMatch(bytes) { _ in Issue.record("a pattern is left") } }
        return found.sorted()
    }

    @Test(arguments: [
        ("news.art", ["*", "news*", "news.*", "news.[a-c]rt", "news.ar?", "news.art"]),
        ("news", ["*", "\\news", "news*"]),
        ("new", ["*"]),
        ("", ["*"]),
    ])
    func `finds all patterns that match`(channel: String, expected: [String]) {
        let patterns = [
            "*", "news*", "news.*", "news.[a-c]rt", "news.art", "news.ar?", "\\news", "other*", "?news", "newss*",
        ]

        #expect(matches(patterns, channel) == expected)
    }
}

@Suite struct `Key events` {
    @Test(arguments: [1, 4])
    func `are published in the order of the changes`(workers: Int) {
        let node = TestNode(workers: workers)
        node.configure { $0.keyspaceEvents = [.all, .newKey, .keyeventChannel] }
        let (listener, client) = (node.client(on: 0), node.client(on: workers - 1))
        listener.say("PSUBSCRIBE *")
        client.say("SET k 1 EX 10", "LPUSH l a", "LPOP l", "DEL k none")

        let names = listener.pushes?.split(separator: " ").filter { $0.hasPrefix("__") }.map { $0.dropFirst(15) }
        #expect(names == ["new", "set", "expire", "new", "lpush", "lpop", "del", "del"])
    }

    @Test func `are not published without subscribers or without the directive`() {
        let node = TestNode()
        let (listener, client) = (node.client(), node.client())
        listener.say("PSUBSCRIBE *")
        client.say("SET k 1")
        #expect(listener.pushes == nil)

        node.configure { $0.keyspaceEvents = [.string, .keyspaceChannel] }
        client.say("SET k 1", "DEL k")
        #expect(listener.pushes == "*4 $8 pmessage $1 * $16 __keyspace@0__:k $3 set")
    }
}
