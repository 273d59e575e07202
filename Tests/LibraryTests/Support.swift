// Shared parts of the tests of the library: servers that always stop, folders, waiting, and a view of the process.

import Apus
import CApusSystem
import Foundation
import Synchronization
import Testing

func withServer(_ configuration: ApusConfiguration = .init(), _ body: (ApusServer) async throws -> Void) async throws {
    let server = try await ApusServer.start(configuration)
    do { try await body(server) } catch {
        await server.shutdown()
        throw error
    }
    await server.shutdown()
}

func withFolder(_ body: (String) async throws -> Void) async throws {
    let path = "\(NSTemporaryDirectory())/library-test-\(UUID())"
    try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: path) }
    try await body(path)
}

func names(in folder: String) -> [String] {
    ((try? FileManager.default.contentsOfDirectory(atPath: folder)) ?? []).sorted()
}

/// Polls `condition`. Other tests keep the threads of tasks busy, so the attempts are counted, and not the time.
func wait(until goal: Comment, _ condition: () async throws -> Bool) async throws {
    for _ in 0..<6000 {
        if try await condition() { return }
        try await Task.sleep(for: .milliseconds(10))
    }
    try #require(try await condition(), goal)
}

extension ApusServer {
    func info(_ field: String) async throws -> String? {
        let lines = try await call("INFO", "everything").string?.split(whereSeparator: \.isNewline) ?? []
        return lines.first { $0.hasPrefix(field + ":") }.map { String($0.dropFirst(field.count + 1)) }
    }

    func wait(for field: String, toBe value: String) async throws {
        try await LibraryTests.wait(until: "\(field) is \(value)") { try await info(field) == value }
    }
}

final class LogLines: Sendable {
    private let lines = Mutex<[ApusLogLine]>([])

    @Sendable func add(_ line: ApusLogLine) { lines.withLock { $0.append(line) } }
    func contains(_ text: String) -> Bool { lines.withLock { $0.contains { $0.message.contains(text) } } }
}

/// The resources of the process. Only an exit test may compare two of these, because other tests run at the same time.
struct Resources {
    /// The threads of Dispatch and of the test runner have the name of the program.
    let nodeThreads = names(in: "/proc/self/task").compactMap { text(of: "/proc/self/task/\($0)/comm") }.filter {
        name in
        ["worker", "calls", "cluster", "migration", "disk", "snapshot", "replication", "loading", "long-", "nodes."]
            .contains(where: name.hasPrefix)
    }
    let descriptorCount = names(in: "/proc/self/fd").count
    let heapByteCount = apus_allocated_bytes()
    /// The pages in memory that do not belong to jemalloc, such as those of keys and stacks.
    let otherByteCount =
        (text(of: "/proc/self/statm")?.split(separator: " ").dropFirst().first.flatMap { Int($0) } ?? 0) * 4096
        - (unsafe apus_allocator_statistic("stats.resident"))
}

private func text(of path: String) -> String? {
    FileHandle(forReadingAtPath: path).flatMap { try? $0.readToEnd() }.map { String(decoding: $0, as: UTF8.self) }
}
