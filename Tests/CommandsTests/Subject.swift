// Runs commands without a server for the tests. All partitions are locked, and the test controls the time.

import ApusKeyspace
import ApusProtocol

@testable import ApusCommands

/// Runs commands like a worker that has locked all partitions.
final class Subject: CallHost {
    private static let table = CommandTable(families: [
        StringCommands.all, BitmapCommands.all, ListCommands.all, SetCommands.all, SortedSetCommands.all,
        HashCommands.all, StreamCommands.all, HyperLogLogCommands.all, KeyCommands.all, SortCommands.all,
    ])
    private let table = Subject.table
    private let reply = ReplyBuffer()
    private let partitions: Partitions
    private var keyspaces: [Keyspace] { call.keyspaces }
    private let call: Call

    let isClusterEnabled: Bool
    var longestString = 1 << 20
    var mayWait: Bool { false }
    var mayLeaveWorker: Bool { false }
    /// The keys that were reported as changed.
    private(set) var changedKeys: [String] = []

    /// Sets the time, in Unix milliseconds.
    func move(to now: Int64) {
        call.now = now
        for keyspace in keyspaces { keyspace.now = now }
    }

    /// - Parameter partitions: a power of two.
    init(partitions count: Int = 1, inCluster isClusterEnabled: Bool = false) {
        self.isClusterEnabled = isClusterEnabled
        partitions = Partitions(
            count: count,
            isShared: false,
            databaseCount: isClusterEnabled ? 1 : 2,
            usesHashSlots: isClusterEnabled,
            seed: 4711
        )
        call = Call(partitions: partitions, reply: reply, idle: StringCommands.get)
        call.connect(to: self)
        call.hold = partitions.take(partitions.all, at: 0)
        call.isObserved = true
        move(to: 1_000_000)
    }

    func report(_ kind: KeyChange.Kind, of key: Key, database: Int) {
        switch kind {
        case .written, .deleted, .renamed: changedKeys.append(key.bytes.text)
        default: break
        }
    }

    func databaseDidChange(_ database: Int?) { changedKeys.append("all of \(database.map(String.init) ?? "all")") }

    /// Runs a command, and returns the reply with spaces in the place of line breaks.
    @discardableResult
    func run(_ line: String) -> String { run(line.split(separator: " ").map { Array($0.utf8) }) }

    @discardableResult
    func run(_ words: [[UInt8]]) -> String {
        let owned = OwnedArguments(words)
        guard let command = table.command(for: owned.arguments) else { return "no such command" }
        reply.clear()
        call.run(command, owned.arguments)
        return reply.unsent.text.split(separator: "\r\n", omittingEmptySubsequences: false).dropLast()
            .joined(separator: " ")
    }

    /// Runs a command, and returns the keys that it reported as changed.
    func changes(by line: String) -> [String] {
        changedKeys = []
        run(line)
        return changedKeys
    }

    /// Sets what a lookup does with an expired key.
    func treatExpired(_ rule: LazyExpiry) {
        for keyspace in keyspaces { keyspace.lazyExpiry = rule }
    }

    /// Runs one bounded step of the active expiry of hash fields in each partition.
    func expireFields() {
        for keyspace in keyspaces { _ = keyspace.expireFieldsSlice(budget: 20) }
    }

    /// Stops the process if a keyspace violates its invariants.
    func checkInvariants() {
        for keyspace in keyspaces { keyspace.checkInvariants() }
    }

    var keyCounts: [Int] { keyspaces.map { $0.count(in: 0) } }
}

/// A random generator with a seed, so that every run is the same.
struct Seeded: RandomNumberGenerator {
    var state: UInt64

    mutating func next() -> UInt64 {
        state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
        return state ^ state >> 29
    }
}

extension [UInt8] {
    static func random(count: Int, of alphabet: [UInt8], using generator: inout some RandomNumberGenerator) -> [UInt8] {
        (0..<count).map { _ in alphabet.randomElement(using: &generator) ?? 0 }
    }
}
