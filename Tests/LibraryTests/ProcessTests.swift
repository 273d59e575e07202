// Tests that servers leave the process as they have found it. Each test has a process of its own.

import Apus
import Foundation
import Testing

@Suite(.serialized) struct `The process of a program` {
    /// Runs `round` until caches are filled, and then `count` times, which must keep nothing.
    private static func expectNoLeak(count: Int, _ round: (Int) async throws -> Void) async throws {
        for number in 0..<4 { try await round(number) }
        let before = Resources()

        for number in 0..<count { try await round(number) }

        // The kernel lists a thread for a moment after it is joined.
        try await wait(until: "no thread of a node is left") { Resources().nodeThreads.isEmpty }
        let after = Resources()
        #expect(after.descriptorCount == before.descriptorCount)
        #expect(after.heapByteCount - before.heapByteCount < 256 << 10)
        #expect(after.otherByteCount - before.otherByteCount < 8 << 20)
    }

    @Test func `keeps nothing of 200 servers`() async {
        await #expect(processExitsWith: .success) {
            try await Self.expectNoLeak(count: 200) { number in
                try await withServer(.init(directives: ["io-threads": number % 4 == 0 ? "2" : "1"])) { server in
                    for index in 0..<4 { try await server.call("SETRANGE", "old\(index)", 15_000, "x") }
                    try await server.call("RENAME", "old0", "new")
                    try await server.call("EVAL", "return redis.call('GET', 'new')", 1, "new")
                }
            }
        }
    }

    @Test func `keeps nothing of servers that did not start`() async {
        await #expect(processExitsWith: .success) {
            try await withFolder { folder in
                try "damaged".write(toFile: folder + "/dump.rdb", atomically: false, encoding: .utf8)
                let configurations: [ApusConfiguration] = [
                    .init(directory: folder), .init(directives: ["aclfile": "missing"]), .init(directives: ["hz": "x"]),
                    .init(directives: ["cluster-enabled": "yes", "unixsocket": "/missing/socket"]),
                ]
                try await Self.expectNoLeak(count: 40) { number in
                    await #expect(throws: ApusError.self) { try await ApusServer.start(configurations[number % 4]) }
                }
            }
        }
    }

    @Test func `keeps nothing of servers that were busy`() async {
        await #expect(processExitsWith: .success) {
            try await Self.expectNoLeak(count: 8) { number in
                let primary = try await ApusServer.start(
                    .init(directives: [
                        "appendonly": "yes", "io-threads": number % 2 == 0 ? "1" : "3", "repl-diskless-sync-delay": "0",
                        "shutdown-timeout": "0", "cluster-enabled": "no",
                    ])
                )
                let replica = try await ApusServer.start(
                    .init(directives: ["replicaof": "127.0.0.1 \(primary.address.port)"])
                )
                let member = try await ApusServer.start(.init(directives: ["cluster-enabled": "yes"]))
                try await member.call("CLUSTER", "MEET", "127.0.0.1", primary.address.port, primary.address.port)
                try await primary.call(arguments: ["SADD", "set"] + Array(0..<20_000).map { "member\($0)" })
                try await primary.call("SET", "moved", 1)
                try await replica.wait(for: "master_link_status", toBe: "up")
                _ = try? await primary.call("MIGRATE", "127.0.0.1", replica.address.port, "moved", 0, 10_000)
                try await primary.call("CONFIG", "SET", "rdb-key-save-delay", 100_000_000)
                try await primary.call("BGSAVE", "SCHEDULE")
                let commands = [
                    ["BLPOP", "queue", "0"], ["WAIT", "5", "0"], ["SUNIONSTORE", "copy", "set", "other"],
                ]
                let calls = commands.map { words in
                    Task { try? await primary.withConnection { try await $0.call(arguments: words) } }
                }
                try await primary.wait(for: "blocked_clients", toBe: "2")

                for server in number < 4 ? [primary, replica, member] : [member, replica, primary] {
                    await server.shutdown()
                }
                for call in calls { _ = await call.value }
            }
        }
    }

    @Test func `keeps its working directory, limits and signal handlers`() async {
        await #expect(processExitsWith: .success) {
            func state() throws -> [String] {
                let status = try FileHandle(forReadingAtPath: "/proc/self/status")?.readToEnd() ?? Data()
                let signals = String(decoding: status, as: UTF8.self).split(separator: "\n").filter {
                    $0.hasPrefix("SigIgn") || $0.hasPrefix("SigCgt")
                }
                return signals.map(String.init) + [
                    FileManager.default.currentDirectoryPath, "\(sysconf(Int32(_SC_OPEN_MAX)))",
                ]
            }
            var limit = rlimit(rlim_cur: 500, rlim_max: 1000)
            unsafe setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
            let before = try state()

            try await withFolder { folder in
                try await withServer(.init(directory: folder, directives: ["enable-protected-configs": "yes"])) {
                    server in
                    try await server.call("CONFIG", "SET", "dir", "..", "watchdog-period", 100)
                    try await server.call("CONFIG", "SET", "dir", folder)

                    #expect(try state() == before)
                    #expect(try await server.call("CONFIG", "GET", "maxclients") == ["maxclients": "468"])
                }
            }
        }
    }
}
