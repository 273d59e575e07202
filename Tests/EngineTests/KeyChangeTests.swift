// Tests that the stream of key changes is complete: a mirror that follows it has the keys and values of the node.

import ApusCommands
import ApusConfiguration
import ApusKeyspace
import ApusPersistence
import ApusProtocol
import Testing

@testable import ApusEngine
@testable import ApusNodeSimulator

@Suite struct `A mirror of the key changes` {
    @Test(arguments: [1, 2, 3] as [UInt64], [false, true])
    func `follows random calls and events`(seed: UInt64, isCluster: Bool) throws {
        let run = CommandRun(seed: seed, isCluster: isCluster)
        run.node.addMirrors()
        var nextCheck = 0

        try run.run(calls: 3000) { callCount, _ in
            guard callCount >= nextCheck, run.node.threadCount == 0 else { return }
            let differences = run.node.differences
            #expect(differences == [], "after \(callCount) calls")
            nextCheck = differences.isEmpty ? callCount + 20 : .max
        }
    }

    @Test(arguments: [
        "RENAME {a}1 other", "MOVE {a}1 1", "COPY {a}1 other DB 1", "SWAPDB 0 1", "FLUSHDB", "FLUSHALL ASYNC",
        "HDEL {a}2 f g", "PERSIST {a}1",
    ])
    func `follows a command`(line: String) {
        let node = TestNode.mirrored()

        #expect(!node.client(on: 1).say(line).hasPrefix("-"))
        #expect(node.differences == [])
    }

    @Test func `follows the expiry of keys and fields`() {
        let node = TestNode.mirrored()

        node.advance(milliseconds: 1000)
        node.expireEverything()

        #expect(node.client().say("DBSIZE", "HLEN {a}2") == ":1 :1")
        #expect(node.differences == [])
    }

    @Test func `follows eviction`() {
        let node = TestNode.mirrored()

        node.configure { ($0.maxMemory, $0.maxMemoryPolicy) = (1 << 30, .allKeysLRU) }
        node.withAllKeys { call in for keyspace in call.keyspaces { while keyspace.evict() {} } }

        #expect(node.client().say("DBSIZE") == ":0")
        #expect(node.differences == [])
    }

    @Test func `follows a long command`() {
        let node = TestNode.mirrored()
        let client = node.client()
        client.say("RPUSH list" + String(repeating: " 1", count: Call.longVisit + 1))

        #expect(client.say("SORT list LIMIT 0 2 STORE sorted") == "")
        node.runThreads()

        #expect(client.lateReply == ":2")
        #expect(node.differences == [])
    }

    @Test func `follows a slot that is dropped`() {
        let node = TestNode.mirrored(cluster: true)
        let slot = node.core.partitions.key(of: "{a}").slot

        node.withAllKeys { call in #expect(call.executor.flush(slot: slot, lazily: true) == 2) }

        #expect(node.differences == [])
    }

    @Test(arguments: [false, true])
    func `follows a file that is loaded`(isStaged: Bool) throws {
        let (source, node) = (TestNode(), TestNode.mirrored())
        source.client().say("MSET x 1 y 2")
        var file = RDBFileEncoder(facts: [])
        file.select(database: 0)
        source.withAllKeys { call in call.keyspace.forEachKey(in: 0) { file.write($0, in: call.keyspace) } }
        let reader = RDBFileReader()
        file.finish().withBytes { reader.append($0) }

        while !reader.isAtEnd, let item = try reader.next() {
            guard case .key(let key) = item else { continue }
            node.withAllKeys { call in
                _ = try? key.load(into: key.withName { call.keyspace(of: call.key(of: $0)) }, isStaged: isStaged)
            }
        }
        #expect(node.differences == [])
        if isStaged { node.withAllKeys { for keyspace in $0.keyspaces { keyspace.adoptStaged(lazily: false) } } }

        #expect(node.client().say("DBSIZE") == (isStaged ? ":2" : ":5"))
        #expect(node.differences == [])
    }

    @Test func `costs commands nothing after it has left`() {
        let node = TestNode.mirrored()
        node.withAllKeys { call in #expect(call.isObserved) }

        node.withAllKeys { $0.removeObservers(of: KeyMirror.self) }

        node.withAllKeys { call in #expect(!call.isObserved) }
    }
}

extension TestNode {
    /// A node with mirrors and three keys. The string and one field of each hash expire soon.
    fileprivate static func mirrored(cluster: Bool = false) -> TestNode {
        let node = TestNode(workers: 2, cluster: cluster)
        if cluster { node.core.conditions.change { $0.slotMap = SlotState.maps[.served] } }
        node.addMirrors()
        node.client().say("SET {a}1 v PX 10", "HSET {a}2 f v", "HSETEX {a}2 PX 10 FIELDS 1 g v")
        node.client().say("HSETEX b PX 10 FIELDS 1 f v")
        return node
    }

    fileprivate func withAllKeys(_ body: (Call) -> Void) {
        executors[0].withPartitions(core.partitions.all) { body(executors[0].call) }
    }

    fileprivate func addMirrors() { withAllKeys { $0.addObservers { _ in KeyMirror() } } }

    fileprivate var differences: [String] {
        var keys: [String] = []
        withAllKeys { call in
            keys = call.keyspaces.flatMap { $0.observer(of: KeyMirror.self)?.differences(from: $0) ?? ["no mirror"] }
        }
        return keys
    }
}
