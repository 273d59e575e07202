// Runs random commands of all types tentatively, and checks that undo and drafts leave no trace.

import ApusCluster
import ApusCommands
import ApusConfiguration
import ApusProtocol
import Testing

@testable import ApusEngine
@testable import ApusKeyspace
@testable import ApusNodeSimulator

/// A node with random values. With an odd seed, even the smallest collections have the encodings of large ones.
private final class Bench {
    let node: TestNode
    let shard: ShardAccess
    let session: Session
    private var calls: RandomCalls
    private var emptyByteCount = 0

    /// These reach the paths that random arguments seldom do.
    private static let lines = """
        SETRANGE {u}t 3000 x;APPEND {u}t yz;SETBIT {u}t 99 1;SETRANGE {u}t 2990 0123456789abcdefgh;EXPIRE {u}t 99;\
        RPUSH {u}l a b a c a d e f;LREM {u}l 2 a;LREM {u}l -1 a;LTRIM {u}l 1 -2;LPOP {u}l 3;RPOPLPUSH {u}l {u}l;\
        LSET {u}l 1 a;LINSERT {u}l AFTER a x;RENAME {u}l other;RENAME other {u}l;RPOP other;MOVE {u}l 1;\
        ZADD {u}z 1 a 2 b 3 c 4 d;ZPOPMIN {u}z 2;ZINCRBY {u}z 2 b;RENAME {u}z other;\
        HSET {u}h a 1 b 2;HEXPIRE {u}h 99 FIELDS 1 a;HDEL {u}h a;RENAME {u}h {u}z;\
        XADD {u}x * a 1;XADD {u}x * a 2;XADD {u}x MAXLEN 4 * b 1;XADD {u}x IDMP p m * a 1;XGROUP CREATE {u}x g 0 MKSTREAM;\
        XREADGROUP GROUP g c COUNT 2 STREAMS {u}x >;XAUTOCLAIM {u}x g d 0 0;XGROUP DELCONSUMER {u}x g c;XGROUP DESTROY {u}x g
        """.split(separator: ";").map { $0.split(separator: " ").map { Array($0.utf8) } }

    init(seed: UInt64) {
        node = TestNode(workers: seed % 4 < 2 ? 1 : 4, seed: seed)
        shard = ShardAccess(node.executors[0])
        session = node.session(on: 0)
        calls = RandomCalls(
            node.core.table,
            random: SeededGenerator(seed: seed),
            prefix: "",
            usesLargeValues: false,
            payloads: []
        )
        node.configure { $0.protoMaxBulkLength = 1 << 20 }
        emptyByteCount = byteCountWithoutKeys()
        locked {
            executor.call.addObservers { _ in KeyMirror() }
            for keyspace in keyspaces where seed % 2 == 1 {
                (keyspace.limits.hashListpackCount, keyspace.limits.sortedSetListpackCount) = (0, 0)
                (keyspace.limits.setIntegerCount, keyspace.limits.setListpackCount) = (0, 0)
                (keyspace.limits.listNodeSize, keyspace.limits.streamNodeCount) = (2, 2)
            }
        }
    }

    var executor: Executor { node.executors[0] }
    var keyspaces: [Keyspace] { executor.call.keyspaces }

    func locked(_ body: () -> Void) {
        executor.withPartitions(node.core.partitions.all) {
            executor.frame.enterSession(session)
            body()
            executor.frame.leaveSession()
            executor.reply.clear()
        }
    }

    func statements(_ count: Int) -> [Statement] {
        var statements: [Statement] = []
        while statements.count < count {
            calls.makeNext()
            let words = OwnedArguments(calls.happens(percent: 40) ? calls.choice(Self.lines) : calls.words)
            guard let command = node.core.table.command(for: words.arguments),
                command.arity.allows(words.arguments.count),
                command.canBeUndone, command.mayChangeKeys, !command.reachesBeyondKeys(words.arguments)
            else { continue }
            statements.append(Statement(command, words, in: 0))
        }
        return statements
    }

    /// The encodings, the groups of the streams, and the keys that differ from what the indexes were told.
    var state: [String] {
        var (lines, streams) = ([String](), [[UInt8]]())
        locked {
            for keyspace in keyspaces {
                keyspace.checkInvariants()
                lines +=
                    keyspace.observer(of: KeyMirror.self)?.differences(from: keyspace).map { "differs: \($0)" } ?? []
                keyspace.forEachKey(in: 0) { entry in
                    lines.append("\(entry.key.array) \(entry.encoding)")
                    if entry.type == .stream { streams.append(entry.key.array) }
                }
            }
        }
        let client = node.client()
        let groups = streams.map {
            client.words("XINFO", "STREAM", String(decoding: $0, as: UTF8.self), "FULL", "COUNT", "0")
        }
        return (lines + groups.map { $0.joined(separator: " ") }).sorted()
    }

    var leakedByteCount: Int { byteCountWithoutKeys() - emptyByteCount }

    private func byteCountWithoutKeys() -> Int {
        var sum = 0
        locked {
            for keyspace in keyspaces {
                for database in 0..<2 {
                    for slot in keyspace[database].slots { keyspace.flush(slot: slot, of: database, lazily: false) }
                }
                while keyspace.collectGarbage(budget: .max) {}
                sum += keyspace.usedBytes + abs(keyspace.undoBytes)
            }
        }
        return sum
    }
}

private func shown(_ statements: [Statement]) -> Comment {
    "\(statements.map { $0.words.arguments.arrays.prefix(9).map { String(decoding: $0.prefix(20), as: UTF8.self) }.joined(separator: " ") })"
}

@Suite struct `Tentative commands` {
    @Test(arguments: 0..<8 as Range<UInt64>)
    func `that are undone leave values, expiries, encodings and indexes as they were`(seed: UInt64) throws {
        let bench = Bench(seed: seed)
        for _ in 0..<25 {
            bench.locked {
                #expect(
                    bench.executor.tentativeRun.attempt(for: bench.session) {
                        bench.shard.run(bench.statements(20), for: bench.session)
                    }
                )
            }
            let (before, statements) = (bench.state, bench.statements(40))
            try #require(!before.contains { $0.hasPrefix("differs") })

            bench.locked {
                _ = bench.executor.tentativeRun.attempt(for: bench.session) {
                    bench.shard.run(statements, for: bench.session)
                    bench.executor.tentativeRun.isAbandoned = true
                }
                bench.executor.frame.wasUndone = false
            }

            try #require(bench.state == before, shown(statements))
        }
        #expect(bench.leakedByteCount == 0)
    }

    @Test(arguments: 0..<8 as Range<UInt64>)
    func `on drafts change nothing, and their effects give the values of the drafts`(seed: UInt64) throws {
        let bench = Bench(seed: seed)
        for _ in 0..<25 {
            let (before, statements, drafts) = (bench.state, bench.statements(50), Drafts())
            var (effects, allKeys) = ([(Statement, Effects.Readers)](), [KeyName]())
            func onDrafts(of keys: [KeyName], _ body: () -> Void) {
                bench.locked {
                    func take(_ database: Int, _ request: Bytes) {
                        let words = OwnedArguments(request.elements.map(\.string.array))
                        bench.shard.command(recordedAs: words.arguments).map {
                            effects.append((Statement($0, words, in: database), .all))
                        }
                    }
                    let messages = bench.shard.withDrafts(drafts, of: keys, foreignKeys: [], takeEffect: take, body)
                    #expect(messages != nil)
                }
            }
            for statement in statements {
                var keys: [KeyName] = []
                let arguments = statement.words.arguments
                statement.command.forEachKey(in: arguments, selected: 0, databaseCount: 2) {
                    keys.append(KeyName(arguments[$0].array, in: $1))
                }
                onDrafts(of: keys) { bench.shard.run([statement], for: bench.session) }
                allKeys += keys
            }
            var expected: [KeyMirror] = []
            onDrafts(of: allKeys) { expected = bench.keyspaces.map(KeyMirror.init(of:)) }
            try #require(bench.state == before, shown(statements))

            var differences: [String] = []
            bench.locked {
                drafts.free()
                bench.shard.commit(effects, [], at: bench.shard.unixTime)
                differences = zip(expected, bench.keyspaces).flatMap { $0.differences(from: $1) }
            }
            try #require(differences == [], shown(statements))
        }
        #expect(bench.leakedByteCount == 0)
    }

    @Test func `keep no more undo records for a value than a copy would take`() {
        let bench = Bench(seed: 1)
        let client = bench.node.client()
        client.say("HSET h n 0")
        let words = OwnedArguments(["HINCRBY", "h", "n", "1"].map { Array($0.utf8) })
        let increments = bench.node.core.table.command(for: words.arguments).map {
            Array(repeating: Statement($0, words, in: 0), count: 5000)
        }

        bench.locked {
            let run = bench.executor.tentativeRun
            _ = run.attempt(for: bench.session) {
                bench.shard.run(increments ?? [], for: bench.session)
                guard case .journaled(let journal) = run.undoLog.originals.first?.value else { return }
                #expect(journal.byteCount < 300_000)
                run.isAbandoned = true
            }
            bench.executor.frame.wasUndone = false
        }

        #expect(client.words("HGET", "h", "n") == ["0"])
    }
}

extension KeyMirror {
    fileprivate convenience init(of keyspace: Keyspace) {
        self.init()
        for database in 0..<2 {
            keyspace.forEachKey(in: database) {
                observe(.key(keyspace.key($0.key), database: database, .loaded), in: keyspace)
            }
        }
    }
}
