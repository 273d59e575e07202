// Tests scripts together with other sessions: watches, blocked commands, long commands, and slow scripts.

import ApusConfiguration
import ApusEngine
import ApusNodeSimulator
import Testing

/// Each test runs in its own process, because adding the script commands to a command table renumbers the commands that
/// concurrent tests share.
@Suite struct `A script` {
    @Test func `breaks the watch of a key that it has not declared`() async {
        await #expect(processExitsWith: .success) {
            for workers in [1, 4] {
                let node = TestNode(workers: workers, others: ScriptCommands.all)
                let (client, watcher) = (node.client(), node.client(on: workers - 1))
                watcher.say("WATCH k", "MULTI")

                client.say(#"EVAL "redis.call('SET', 'k', 1)" 0"#)

                #expect(watcher.say("EXEC") == "*-1")
            }
        }
    }

    @Test func `serves blocked clients only at its end`() async {
        await #expect(processExitsWith: .success) {
            for workers in [1, 4] {
                let node = TestNode(workers: workers, others: ScriptCommands.all)
                let (client, blocked) = (node.client(), node.client(on: workers - 1))
                blocked.say("BLPOP k 0")

                #expect(
                    client.say(#"EVAL "redis.call('LPUSH', 'k', 'a') return redis.call('LPUSH', 'k', 'b')" 0"#) == ":2"
                )
                #expect(blocked.lateReply == "*2 $1 k $1 b")
            }
        }
    }

    @Test func `waits until a long command has returned its keys`() async {
        await #expect(processExitsWith: .success) {
            let node = TestNode(others: ScriptCommands.all)
            let (client, other) = (node.client(), node.client())
            client.say(#"EVAL "for i = 1, 5000 do redis.call('RPUSH', 'k', i) end" 0"#)
            other.say("SORT k STORE sorted")

            #expect(client.say(#"EVAL "return redis.call('LLEN', 'sorted')" 0"#) == "")
            node.runThreads()
            #expect(client.say() == ":5000")
        }
    }

    @Test func `can be killed in a transaction, which then continues`() async {
        await #expect(processExitsWith: .success) {
            for workers in [1, 4] {
                let node = TestNode(workers: workers, others: ScriptCommands.all)
                node.configure { $0.busyReplyThresholdMilliseconds = 1 }
                let (client, other) = (node.client(), node.client(on: workers - 1))
                var seen: [String] = []
                node.whileStalled { seen = [other.say("GET k"), other.say("SCRIPT KILL")] }
                client.say("MULTI", "INCR k", #"EVAL "while true do end" 0"#, "INCR k")

                let reply = client.say("EXEC")

                #expect(seen.map { $0.prefix(5) } == ["-BUSY", "+OK"])
                #expect(reply.hasPrefix("*3 :1 -ERR Script killed by user") && reply.hasSuffix(" :2"))
            }
        }
    }
}
