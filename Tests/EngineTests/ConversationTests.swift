// Tests how clients affect each other on one or several workers: transactions, WATCH, blocking commands, locked
// partitions and output buffer limits. Also tests SCAN across partitions.

import ApusCommands
import ApusConfiguration
import ApusKeyspace
import ApusNodeSimulator
import ApusProtocol
import Synchronization
import Testing

@testable import ApusEngine

@Suite struct `A transaction` {
    @Test(arguments: [1, 2, 4])
    func `can change several partitions in one step`(workers: Int) {
        let node = TestNode(workers: workers)
        let client = node.client()

        #expect(
            client.say("MULTI", "SET a 1", "SET b 2", "MGET a b", "DBSIZE", "EXEC") == """
                +OK +QUEUED +QUEUED +QUEUED +QUEUED *4 +OK +OK *2 $1 1 $1 2 :2
                """
        )
    }

    @Test(arguments: [(1, 0, 0), (2, 0, 1), (4, 3, 1)])
    func `is cancelled if another client changes a watched key`(workers: Int, first: Int, second: Int) {
        let node = TestNode(workers: workers)
        let (watcher, other) = (node.client(on: first), node.client(on: second))
        watcher.say("SET a 1", "WATCH a b")

        #expect(watcher.say("MULTI", "SET c 1", "EXEC") == "+OK +QUEUED *1 +OK")
        watcher.say("WATCH a", "WATCH b")
        other.say("SET b 1")
        #expect(watcher.say("MULTI", "SET c 2", "EXEC", "GET c") == "+OK +QUEUED *-1 $1 1")
        watcher.say("WATCH a", "UNWATCH")
        other.say("DEL a")
        #expect(watcher.say("MULTI", "SET c 3", "EXEC") == "+OK +QUEUED *1 +OK")
    }

    @Test func `is cancelled if a watched key has expired`() {
        let node = TestNode(workers: 2)
        let client = node.client()
        client.say("SET a 1 PX 10", "WATCH a")
        node.advance(milliseconds: 11)

        #expect(client.say("MULTI", "SET c 1", "EXEC") == "+OK +QUEUED *-1")
    }

    @Test func `of a disconnected client leaves no watches`() {
        let node = TestNode(workers: 2)
        let client = node.client()
        client.say("WATCH a", "MULTI", "SET a 1")

        client.leave()
        node.executors[0].removeEndedRegistrations()

        #expect(node.core.observers.allSatisfy { !$0.areNeeded })
    }
}

@Suite struct `Clients that wait for a key` {
    @Test(arguments: [1, 2, 4])
    func `are served in the order of their requests`(workers: Int) {
        let node = TestNode(workers: workers)
        let clients = (0..<4).map { node.client(on: $0 % workers) }
        for client in clients { #expect(client.say("BLPOP q 0") == "") }
        let pusher = node.client(on: workers - 1)

        #expect(pusher.say("RPUSH q 1 2 3", "LLEN q") == ":3 :0")

        #expect(clients.map(\.lateReply) == ["*2 $1 q $1 1", "*2 $1 q $1 2", "*2 $1 q $1 3", nil])
    }

    @Test(arguments: [1, 2, 4])
    func `are served at once from any of their keys, in any partition`(workers: Int) {
        let node = TestNode(workers: workers)
        for key in ["a", "b", "c", "d", "e", "f"] {
            let client = node.client()
            client.say("BLPOP a b c d e f 0")

            #expect(node.client(on: workers - 1).say("RPUSH \(key) x", "EXISTS \(key)") == ":1 :0")
            #expect(client.lateReply == "*2 $1 \(key) $1 x")
        }
    }

    @Test func `get nothing after they have disconnected`() {
        let node = TestNode(workers: 2)
        let (client, pusher) = (node.client(), node.client(on: 1))
        client.say("BLPOP q 0")

        client.leave()

        #expect(pusher.say("RPUSH q 1", "LLEN q") == ":1 :1")
        node.executors[0].removeEndedRegistrations()
        #expect(node.core.observers.allSatisfy { !$0.areNeeded })
    }

    @Test func `do not cause locks of other partitions after they have disconnected`() {
        let node = TestNode(workers: 2)
        let slot = node.core.partitions.key(of: "q").slot
        let partition = node.core.partitions.partition(ofSlot: slot)
        let (short, long) = (node.client(), node.client())
        short.say("BLPOP q 0")
        long.say("BLPOP q \(node.otherKey(than: slot)) 0")
        #expect(node.core.observers[partition].waits.needed.count == 2)

        long.leave()
        node.executors[0].removeEndedRegistrations()

        #expect(node.core.observers[partition].waits.needed == .only(partition))
    }

    @Test func `get null after their timeout, and nothing later`() {
        let node = TestNode(workers: 2)
        let (client, pusher) = (node.client(), node.client(on: 1))
        client.say("BLPOP q 0.05")

        node.advance(milliseconds: 49)
        #expect(client.lateReply == nil)
        node.advance(milliseconds: 1)
        #expect(client.lateReply == "*-1")
        #expect(pusher.say("RPUSH q 1", "LLEN q") == ":1 :1")
        #expect(node.executors[0].deadlineCount == 0)
    }

    @Test(arguments: [1, 4])
    func `are served after a transaction, not during it`(workers: Int) {
        let node = TestNode(workers: workers)
        let client = node.client()
        client.say("BLPOP q 0")

        let replies = node.client(on: workers - 1).say("MULTI", "RPUSH q 1", "DEL q", "RPUSH q 2", "EXEC")

        #expect(replies == "+OK +QUEUED +QUEUED +QUEUED *3 :1 :1 :1")
        #expect(client.lateReply == "*2 $1 q $1 2")
    }

    @Test func `continue with the commands that they have already sent`() {
        let node = TestNode(workers: 2)
        let client = node.client()
        client.say("BLPOP q 0", "SET a 1")
        #expect(client.session.input.count == "SET a 1\r\n".utf8.count)

        node.client(on: 1).say("RPUSH q x")

        #expect(client.lateReply == "*2 $1 q $1 x")
        #expect(client.say("GET a") == "+OK $1 1")
    }

    @Test func `can serve each other`() {
        let node = TestNode(workers: 4)
        let (first, second) = (node.client(on: 0), node.client(on: 1))
        first.say("BLMOVE a b LEFT RIGHT 0")
        second.say("BLMOVE b c LEFT RIGHT 0")

        #expect(node.client(on: 2).say("RPUSH a x", "LRANGE c 0 -1") == ":1 *1 $1 x")
        #expect([first.lateReply, second.lateReply] == ["$1 x", "$1 x"])
    }
}

@Suite struct `A command whose partition is busy` {
    @Test func `is postponed while other commands run`() {
        let node = TestNode(workers: 2)
        let slow = node.core.partitions.key(of: "a")
        let hold = node.core.partitions.take(.only(node.core.partitions.partition(ofSlot: slow.slot)), at: 0)
        let client = node.client()

        #expect(client.say("GET a", "PING") == "")
        #expect(node.client().say("GET \(node.otherKey(than: slow.slot))") == "$-1")

        _ = consume hold
        #expect(client.say("SET a 1") == "$-1 -ERR unknown command 'PING', with args beginning with:  +OK")
    }
}

@Suite struct `A postponed session` {
    private let node = TestNode()
    private var executor: Executor { node.executors[0] }

    @Test(arguments: [(Postponement.busy, true), (.conditions, false), (.pause, false)])
    func `is resumed by the event that it waits for`(reason: Postponement, isResumedInNextTurn: Bool) {
        let session = node.session(on: 0)
        executor.suspend(session, for: .postponed(reason))

        executor.resumeBusySessions()
        #expect((session.suspension == nil) == isResumedInNextTurn)
        executor.resumeAfterChangedConditions()
        #expect(session.suspension == nil)
        #expect(node.takeLateReply(of: session) == nil)
    }

    @Test func `still omits the reply after CLIENT REPLY SKIP`() {
        let session = node.session(on: 0)
        session.replyMode = .skipping
        executor.suspend(session, for: .postponed(.pause))

        executor.resumeAfterChangedConditions()

        #expect(session.replyMode == .skipping)
    }

    @Test(arguments: [Postponement.busy, .conditions, .pause])
    func `is freed when its client disconnects`(reason: Postponement) {
        var session = Session(id: 1, worker: 0, now: 0)
        executor.suspend(session, for: .postponed(reason))

        executor.abandon(session)

        let isFreed = isKnownUniquelyReferenced(&session)
        #expect(isFreed)
    }
}

@Suite struct `Additional commands of a test node` {
    @Test func `do not renumber the commands that it shares with other nodes`() {
        let usual = TestNode().core.table.all
        let numbers = usual.map(\.index)

        let larger = TestNode(others: ScriptCommands.all).core.table

        #expect(usual.map(\.index) == numbers)
        #expect(Set(larger.all.map(\.index)).count == larger.all.count)
        #expect(larger.all.allSatisfy { $0.index < larger.indexCount })
    }
}

/// A command whose reply comes from another thread. Like MIGRATE, it pauses a transaction.
private final class RemoteCommand: Sendable {
    private let tickets = Mutex<[Ticket]>([])

    /// The command ZZREMOTE.
    var command: Command {
        Command("zzremote", "", arity: .exactly(1), flags: [], group: .generic, since: "1", scope: .nothing) { call in
            let ticket = call.leaveGap(pausesTransaction: true)
            self.tickets.withLock { $0.append(ticket) }
        }
    }

    /// Answers all calls with OK, as the other thread would.
    func answer(_ node: TestNode) {
        for ticket in tickets.withLock({ $0 }) {
            node.core.post(.answer(ticket, Array("+OK\r\n".utf8)), to: ticket.worker)
        }
        node.deliver()
    }
}

@Suite struct `A transaction that waits for another thread` {
    @Test(arguments: [1, 2])
    func `continues after the reply`(workers: Int) {
        let remote = RemoteCommand()
        let node = TestNode(workers: workers, others: [remote.command])
        let client = node.client()

        #expect(client.say("MULTI", "SET a 1", "ZZREMOTE", "GET a", "EXEC") == "+OK +QUEUED +QUEUED +QUEUED")
        remote.answer(node)

        #expect(client.lateReply == "*3 +OK +OK $1 1")
    }

    @Test func `delays other clients that wait for its keys`() {
        let remote = RemoteCommand()
        let node = TestNode(workers: 2, others: [remote.command])
        let (waiting, client) = (node.client(), node.client(on: 1))
        waiting.say("BLMOVE source target LEFT LEFT 0")
        client.say("MULTI", "ZZREMOTE", "LPUSH target x", "EXEC")

        #expect(node.client().say("RPUSH source y") == ":1")
        #expect(waiting.lateReply == nil)
        remote.answer(node)

        #expect(client.lateReply == "*2 +OK :1")
        #expect(waiting.lateReply == "$1 y")
    }
}

@Suite struct `A client with too many pending replies` {
    @Test func `does not lose the replies of other clients that it serves`() {
        let node = TestNode(workers: 2)
        let limit = OutputBufferLimit(hardBytes: 1 << 16, softBytes: 0, softSeconds: 0)
        node.configure { $0.clientOutputBufferLimits[.normal] = limit }
        let (waiting, client) = (node.client(), node.client(on: 1))
        waiting.say("BLPOP q 0")
        client.say("SET large \(String(repeating: "x", count: 60_000))")

        client.say("MULTI", "RPUSH q y", "GET large", "GET large", "GET large", "GET large", "GET large", "EXEC")

        #expect(waiting.lateReply == "*2 $1 q $1 y")
    }

    @Test func `can be followed by a refused command`() {
        let node = TestNode()
        let limit = OutputBufferLimit(hardBytes: 1 << 16, softBytes: 0, softSeconds: 0)
        node.configure { $0.clientOutputBufferLimits[.normal] = limit }
        let client = node.client()
        client.say("SET large \(String(repeating: "x", count: 60_000))")

        // Requests in RESP run as one batch.
        let requests = ReplyBuffer()
        for words in [["GET", "large"], ["GET", "large"], ["GET", "large"], ["GET"]] {
            requests.array(words.count)
            for word in words { requests.bulk(word) }
        }
        _ = client.send(requests.unsent)

        #expect(node.client().say("GET none") == "$-1")
    }
}

@Suite struct `A scan` {
    @Test(arguments: [1, 4], [false, true])
    func `finishes in one call if there are fewer keys than COUNT`(workers: Int, cluster: Bool) {
        let client = TestNode(workers: workers, cluster: cluster).client()
        client.say("SET a 1", "SET b 2", "SET c 3", "SET d 4")

        let reply = client.say("SCAN 0")

        #expect(reply.hasPrefix("*2 $1 0 *4 "))
        #expect(Set(reply.split(separator: " ").dropFirst(5)) == ["$1", "a", "b", "c", "d"])
    }

    @Test(arguments: [1, 4], [("SCAN", ""), ("BLESS SCAN", "NO-EVICT")])
    func `locks the partition of its cursor in each spelling`(workers: Int, command: (name: String, flag: String)) {
        let client = TestNode(workers: workers).client()
        for key in 0..<500 { client.say("SET \(key) 1", "BLESS SET \(key) NO-EVICT") }
        let expected = client.say("\(command.name) 3 \(command.flag) COUNT 1")
        #expect(expected.hasPrefix("*2 "))

        for cursor in [" 3", "\\t3", "+3", "003", " +3", "3\\x00x"] {
            let request = "\(command.name) \"\(cursor)\" \(command.flag) COUNT 1"

            #expect(client.say(request) == expected)
            #expect(client.say("MULTI", request, "EXEC") == "+OK +QUEUED *1 \(expected)")
        }
    }
}
