// Tests how a server in the same process starts and stops.

import Apus
import Foundation
import Testing

@Suite struct `A server in process` {
    private static let endlessScript = "redis.call('SET', 'half', 1) while true do end"

    @Test(arguments: [
        ("maxmemroy", "1mb", "Did you mean 'maxmemory'?"), ("hz", "fast", "'hz'"), ("port\nport", "1", "Bad directive"),
        ("aclfile", "missing.acl", "missing.acl"), ("tls-port", "1", "tls-cert-file"), ("user", "\"a", "quotes"),
        ("logfile", "/missing/log", "log file"), ("bind", "192.0.2.1", "Cannot assign requested address"),
    ])
    func `names the cause if it cannot start`(name: String, value: String, cause: String) async throws {
        var configuration = ApusConfiguration()
        configuration.directives.append(.init(name, value))

        let error = await #expect(throws: ApusError.self) { try await ApusServer.start(configuration) }

        #expect(error?.description.contains(cause) == true, "\(String(describing: error))")
    }

    @Test func `cannot have the port or the folder of another`() async throws {
        try await withFolder { folder in
            try await withServer(.init(directory: folder)) { first in
                let port = await #expect(throws: ApusError.self) {
                    try await ApusServer.start(.init(port: .init(first.address.port)))
                }
                let files = await #expect(throws: ApusError.self) {
                    try await ApusServer.start(.init(directory: folder))
                }

                #expect(port?.description.contains("Address already in use") == true)
                #expect(files?.description.contains("Another server is using the folder") == true)
            }
        }
    }

    @Test func `refuses a damaged file and leaves it as it is`() async throws {
        try await withFolder { folder in
            try "REDIS0010 damaged".write(toFile: folder + "/dump.rdb", atomically: false, encoding: .utf8)

            let error = await #expect(throws: ApusError.self) { try await ApusServer.start(.init(directory: folder)) }

            #expect(error?.description.contains("dump.rdb") == true)
            #expect(try String(contentsOfFile: folder + "/dump.rdb", encoding: .utf8) == "REDIS0010 damaged")
        }
    }

    @Test(arguments: ["no", "yes"], ["1", "4"])
    func `finds the data of its own folder again`(appendOnly: String, workers: String) async throws {
        try await withFolder { folder in
            func configuration(_ name: String) -> ApusConfiguration {
                .init(
                    directory: "\(folder)/new/\(name)",
                    directives: ["appendonly": appendOnly, "io-threads": workers]
                )
            }
            try await withServer(configuration("a")) { a in
                try await withServer(configuration("b")) { try await $0.call("SET", "name", "b") }
                try await a.call("SET", "name", "a")
            }

            for name in ["a", "b"] {
                try await withServer(configuration(name)) { server in
                    let reply = try await server.call("GET", "name")
                    #expect(reply.string == name)
                }
            }
        }
    }

    @Test func `without a folder leaves no files`() async throws {
        var folder = ""
        try await withServer(.init(directives: ["cluster-enabled": "yes", "appendonly": "yes"])) { server in
            folder = try await server.call("CONFIG", "GET", "dir").map?["dir"]?.string ?? ""
            #expect(names(in: folder).contains("nodes.conf"))
        }

        #expect(!FileManager.default.fileExists(atPath: folder))
    }

    @Test func `logs to its closure, also about directives without effect`() async throws {
        let log = LogLines()

        try await withServer(.init(directives: ["daemonize": "yes"], log: log.add)) { _ in }

        #expect(log.contains("Ready to accept connections") && log.contains("'daemonize' has no effect"))
    }

    @Test func `warns of a change without effect only if it is accepted`() async throws {
        let log = LogLines()

        try await withServer(.init(log: log.add)) { server in
            await #expect(throws: ApusError.self) {
                try await server.call("CONFIG", "SET", "watchdog-period", 500, "tls-replication", "yes")
            }
            try await server.call("CONFIG", "SET", "crash-log-enabled", "no")
        }

        #expect(log.contains("'crash-log-enabled' has no effect") && !log.contains("'watchdog-period'"))
    }

    @Test func `stops at the command SHUTDOWN, and fails the calls that wait`() async throws {
        try await withServer { server in
            let blocked = Task { try await server.call("BLPOP", "queue", 0) }
            try await server.wait(for: "blocked_clients", toBe: "1")

            await #expect(throws: ApusError.stopped(failure: nil)) { try await server.call("SHUTDOWN") }

            try await server.waitUntilStopped()
            await #expect(throws: ApusError.stopped(failure: nil)) { try await blocked.value }
            await #expect(throws: ApusError.stopped(failure: nil)) { try await server.call("PING") }
        }
    }

    @Test(arguments: ["1", "4"])
    func `saves every write that it has confirmed before its shutdown`(workers: String) async throws {
        try await withFolder { folder in
            let configuration = ApusConfiguration(directory: folder, directives: ["io-threads": workers])
            let server = try await ApusServer.start(configuration)
            let writers = (0..<8).map { _ in
                Task {
                    var last = 0
                    while let reply = try? await server.call("INCR", "count") { last = reply.integer ?? 0 }
                    return last
                }
            }
            try await wait(until: "some writes have run") { try await server.call("GET", "count").integer ?? 0 > 100 }

            await server.shutdown()

            var confirmed = 0
            for writer in writers { confirmed = max(confirmed, await writer.value) }
            try await withServer(configuration) { server in
                let saved = try await server.call("GET", "count").integer ?? 0
                #expect(saved >= confirmed)
            }
        }
    }

    @Test(arguments: ["no", "yes"], ["1", "4"])
    func `stops beside an endless script, and neither keeps nor confirms its writes`(
        appendOnly: String,
        workers: String
    ) async throws {
        try await withFolder { folder in
            let log = LogLines()
            let configuration = ApusConfiguration(
                directory: folder,
                directives: ["appendonly": appendOnly, "busy-reply-threshold": "20", "io-threads": workers],
                log: log.add
            )
            let server = try await ApusServer.start(configuration)
            try await server.call("SET", "whole", 1)
            try await server.call("SAVE")
            let script = Task {
                try await server.withConnection { connection in
                    for words in [
                        ["MULTI"], ["SET", "before", "1"], ["EVAL", Self.endlessScript, "1", "half"],
                        ["SET", "after", "1"],
                    ] {
                        try await connection.call(arguments: words)
                    }
                    return try await connection.call("EXEC")
                }
            }
            try await wait(until: "the script is slow") { log.contains("Slow script") }

            await server.shutdown()

            await #expect(throws: ApusError.stopped(failure: nil)) { try await script.value }
            try await withServer(configuration) { server in
                let keys = try await server.call("KEYS", "*")
                #expect(keys == ["whole"])
            }
        }
    }

    @Test func `reports a fatal error instead of exiting`() async throws {
        try await withFolder { folder in
            let configuration = ApusConfiguration(directory: folder + "/node", directives: ["cluster-enabled": "yes"])
            try await withServer(configuration) { server in
                try FileManager.default.moveItem(atPath: folder + "/node", toPath: folder + "/moved")

                await #expect(throws: ApusError.self) { try await server.call("CLUSTER", "BUMPEPOCH") }

                let error = await #expect(throws: ApusError.self) { try await server.waitUntilStopped() }
                #expect(error?.description.contains("can't update cluster config file") == true)
            }
        }
    }

    @Test(arguments: [
        ["EVAL", "redis.call('SET', 'copy', redis.call('GET', 'text'))", "0"],
        ["EVAL", "return redis.call('HRANDFIELD', 'hash', -3)", "0"], ["SAVE"], ["DEBUG", "DIGEST"],
    ])
    func `ends alone if its tier cannot be read, and keeps its files whole`(command: [String]) async throws {
        try await withFolder { folder in
            let directives: KeyValuePairs = [
                "appendonly": "yes", "appendfsync": "always", "tier-dir": "tier", "tier-size": "64mb",
                "debug-cold-values": "yes", "enable-protected-configs": "yes", "enable-debug-command": "yes",
            ]
            let (configuration, value) = (
                ApusConfiguration(directory: folder, directives: directives), String(repeating: "v", count: 60)
            )
            try await withServer(configuration) { server in
                try await server.call("MSET", "text", value, "other", value)
                try await server.call("HSET", "hash", "field", value)
                // The tier closes a segment every 20 ms.
                try await wait(until: "the values are on the disk") {
                    try await server.call("EVAL", "redis.call('GET', 'text') redis.call('HGETALL', 'hash')", 0)
                    let before = try await server.info("tier_blocking_reads").flatMap { Int($0) } ?? 0
                    try await server.call("EVAL", "redis.call('GET', 'text') redis.call('HGETALL', 'hash')", 0)
                    return try await server.info("tier_blocking_reads") == "\(before + 2)"
                }
                try await server.call("CONFIG", "SET", "debug-tier-read-errors", "yes")

                await #expect(throws: ApusError.self) { try await server.call(arguments: command) }

                let error = await #expect(throws: ApusError.self) { try await server.waitUntilStopped() }
                #expect(error?.description.contains("cannot be read from tier-dir") == true)
            }
            #expect(!names(in: folder).contains("dump.rdb"))
            try await withServer(configuration) { server in
                let (text, field) = (
                    try await server.call("GET", "text"), try await server.call("HGET", "hash", "field")
                )
                let keyCount = try await server.call("DBSIZE")
                #expect(text.string == value && field.string == value && keyCount.integer == 3)
            }
        }
    }

    @Test func `evicts no key for the memory of the program or of another server`() async throws {
        try await withServer(.init(directives: ["maxmemory": "4mb", "maxmemory-policy": "allkeys-lru"])) { small in
            try await withServer { large in
                try await large.call("SETRANGE", "large", 32 << 20, "x")
                for number in 0..<100 { try await small.call("SET", number, "value") }
                try await Task.sleep(for: .seconds(2.5))  // The executable measures its heap each second.
                try await small.call("SET", "last", "value")

                #expect(try await small.call("DBSIZE") == 101)
            }
            for number in 0..<100 { try await small.call("SETRANGE", "big\(number)", 100_000, "x") }
            #expect(try await small.info("evicted_keys") != "0")
        }
    }
}
