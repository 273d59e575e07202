// Tests calls to a server in the same process.

import Apus
import Testing

@Suite struct `Calls in process` {
    @Test(arguments: ["1", "4"])
    func `return typed replies`(workers: String) async throws {
        try await withServer(.init(directives: ["io-threads": workers])) { server in
            try await server.call("HSET", "hash", "a", 1, "b", 2.5)
            try await server.call("ZADD", "scores", -Double.infinity, "low", 1.5, "high")
            try await server.call("SET", "bytes", [0, 13, 10, 255] as [UInt8])

            #expect(try await server.call("SET", "greeting", "héllo") == "OK")
            #expect(try await server.call("GET", "greeting").string == "héllo")
            #expect(try await server.call("GET", "missing") == .null)
            #expect(try await server.call("GET", "bytes").bytes == [0, 13, 10, 255])
            #expect(try await server.call("INCRBY", "count", Int.max) == .integer(.max))
            #expect(try await server.call("HGETALL", "hash") == ["a": "1", "b": "2.5"])
            #expect(
                try await server.call("ZMSCORE", "scores", "low", "high", "x") == [.double(-.infinity), 1.5, .null]
            )
            #expect(try await server.call(arguments: ["EVAL", "return {1, {'a'}}", 0]) == [1, ["a"]])
        }
    }

    @Test func `throw the error of the server`() async throws {
        try await withServer { server in
            try await server.call("SET", "text", "a")

            await #expect(throws: ApusError.commandFailed("ERR value is not an integer or out of range")) {
                try await server.call("INCR", "text")
            }
            #expect(try await server.call("PING") == "PONG")
        }
    }

    @Test(arguments: [
        [], ["MULTI"], ["select", "1"], ["SUBSCRIBE", "news"], ["Client", "Reply", "off"], ["watch2", "a"],
        ["WAIT", "1", "1"],
    ])
    func `are refused if they would disturb other calls`(words: [String]) async throws {
        try await withServer(.init(directives: ["rename-command": "WATCH watch2"])) { server in
            let error = await #expect(throws: ApusError.self) { try await server.call(arguments: words) }

            guard case .invalidCall = error else { return _ = Issue.record("\(String(describing: error))") }
            let reply = try await server.call("PING")
            #expect(reply == "PONG")
        }
    }

    @Test func `need no password, no port and no free place among the clients`() async throws {
        let configuration = ApusConfiguration(
            port: .disabled,
            directives: ["requirepass": "a b\"c", "maxclients": "1"]
        )
        try await withServer(configuration) { server in
            try await server.call("PING")
            let reply = try await server.withConnection { try await $0.call("CONFIG", "GET", "requirepass") }

            #expect(reply == ["requirepass": "a b\"c"])
            #expect(server.address.port == 0)
        }
    }

    @Test func `keep their connection longer than the idle timeout`() async throws {
        try await withServer(.init(directives: ["timeout": "1"])) { server in
            try await server.withConnection { connection in
                try await connection.call("PING")
                try await Task.sleep(for: .seconds(3.2))

                #expect(try await connection.call("PING") == "PONG")
            }
        }
    }

    @Test(arguments: ["1", "4"])
    func `of many tasks each get their own reply`(workers: String) async throws {
        try await withServer(.init(directives: ["io-threads": workers])) { server in
            let replies = try await withThrowingTaskGroup { group in
                for number in 0..<1000 { group.addTask { try await server.call("ECHO", number).integer == number } }
                return try await group.reduce(into: []) { $0.append($1) }
            }

            #expect(replies == Array(repeating: true, count: 1000))
        }
    }

    @Test func `carry values that are larger than a socket's buffer`() async throws {
        try await withServer { server in
            let value = [UInt8](repeating: 7, count: 8 << 20)
            try await server.call("SET", "large", value)

            let isSame = try await server.call("GET", "large").bytes == value
            #expect(isSame)
        }
    }

    @Test func `that block delay no others, and take nothing after they are cancelled`() async throws {
        try await withServer { server in
            let cancelled = Task { try await server.call("BLPOP", "queue", 0) }
            try await server.wait(for: "blocked_clients", toBe: "1")
            let served = Task { try await server.call("BLPOP", "queue", 0) }
            try await server.wait(for: "blocked_clients", toBe: "2")

            cancelled.cancel()
            await #expect(throws: CancellationError.self) { try await cancelled.value }
            try await server.wait(for: "blocked_clients", toBe: "1")
            try await server.call("RPUSH", "queue", "job")

            #expect(try await served.value == ["queue", "job"])
        }
    }

    @Test(arguments: [1, 4])
    func `that are cancelled while they are served lose no element`(workerCount: Int) async throws {
        var configuration = ApusConfiguration()
        configuration.directives.append(.init("io-threads", "\(workerCount)"))
        let server = try await ApusServer.start(configuration)
        var receivedCount = 0
        for round in 0..<200 {
            let pop = Task { try await server.call("BLPOP", "queue:\(round)", 0) }
            if round % 2 == 0 { try await server.call("PING") }
            let push = Task { try await server.call("RPUSH", "queue:\(round)", "job") }
            for _ in 0..<round % 5 { await Task.yield() }
            pop.cancel()
            _ = try await push.value
            if case .success = await pop.result { receivedCount += 1 }
        }

        let left = try await server.call("DBSIZE")
        await server.shutdown()
        #expect(left == .integer(200 - receivedCount))
    }

    @Test func `that are cancelled during a pause end at once`() async throws {
        try await withServer { server in
            try await server.call("RPUSH", "queue", "job")
            try await server.call("CLIENT", "PAUSE", 100_000, "WRITE")
            let pop = Task { try await server.call("BLPOP", "queue", 0) }
            try await server.wait(for: "blocked_clients", toBe: "1")

            pop.cancel()

            await #expect(throws: CancellationError.self) { try await pop.value }
            try await server.call("CLIENT", "UNPAUSE")
            #expect(try await server.call("LLEN", "queue") == 1)
        }
    }

    @Test func `on one connection share its transaction and its database`() async throws {
        try await withServer { server in
            let (connection, reply) = try await server.withConnection { connection in
                for words in [["SELECT", "3"], ["MULTI"], ["SET", "a", "x"], ["INCR", "a"]] {
                    try await connection.call(arguments: words)
                }
                return (connection, try await connection.call("EXEC"))
            }

            #expect(reply == ["OK", .error("ERR value is not an integer or out of range")])
            #expect(try await server.call("EXISTS", "a") == 0)
            await #expect(throws: ApusError.connectionLost("its connection was closed")) {
                try await connection.call("PING")
            }
        }
    }
}
