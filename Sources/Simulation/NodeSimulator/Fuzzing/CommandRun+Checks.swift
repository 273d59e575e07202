// Checks a node's data during a fuzzer run, and checks for leaks at the end of the run.

internal import ApusColdValues
internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol

extension CommandRun {
    /// All keys are deleted when they use more bytes than this.
    private static let mostBytes = 32 << 20

    /// The number of successful calls of each command.
    public var successCounts: [String: Int64] {
        let statistics = CommandStatistics.Snapshot(
            sumOf: node.executors.map { $0.statistics.snapshot(ofEachCommand: .counts) }
        )
        let counts = node.core.table.all.filter(RandomCalls.mayCall).map { command in
            let counts = statistics.commands.first { $0.index == command.index }?.counts
            return (command.name, counts.map { $0.calls - $0.failed } ?? 0)
        }
        return Dictionary(uniqueKeysWithValues: counts)
    }

    /// Calls `body` with all keyspaces.
    private func withKeyspaces(_ body: ([Keyspace]) -> Void) {
        node.executors[0].withPartitions(node.core.partitions.all) { body(node.executors[0].call.keyspaces) }
    }

    // MARK: Memory

    func limitMemory() {
        guard usedBytes > Self.mostBytes else { return }
        node.client().say("FLUSHALL SYNC")
        withKeyspaces { for keyspace in $0 { while keyspace.collectGarbage(budget: 1000) {} } }
    }

    /// The memory that the keyspaces use.
    var usedBytes: Int {
        var sum = 0
        withKeyspaces { keyspaces in sum = keyspaces.reduce(0) { $0 + $1.usedBytes } }
        return sum
    }

    /// Disconnects all clients and deletes all keys. Fails if memory is still in use, or keys are still watched or
    /// awaited.
    func end() throws(Failure) {
        setPause(nil)
        for client in clients { node.executors[client.session.worker].abandon(client.session) }
        clients = []
        node.runThreads()
        for executor in node.executors { executor.removeEndedRegistrations() }
        var counts: PartitionFigures?
        withKeyspaces { keyspaces in
            node.core.figures.renew(node.core.partitions.all, on: node.executors[0])
            counts = node.core.figures.total
            for keyspace in keyspaces {
                _ = keyspace.flushAll(lazily: false)
                while keyspace.collectGarbage(budget: 1000) {}
                while keyspace.rehashSlice(budget: 1000) {}
            }
            node.core.forEachIdleWorkspace { while $0.collectReturnedBlocks(atMost: 1000) {} }
            for keyspace in keyspaces { while keyspace.collectReturnedBlocks(atMost: 1000) {} }
        }
        guard let counts, counts.watchedKeyCount == 0, counts.awaitedKeyCount == 0 else {
            throw Failure(description: "keys are watched or awaited without clients")
        }
        if let storage = cold?.storage, storage.packed.valueCount != 0 || storage.tiered.valueCount != 0 {
            throw Failure(description: "cold values are counted without keys")
        }
        let lostByteCount = usedBytes - emptyByteCount
        guard lostByteCount == 0 else { throw Failure(description: "\(lostByteCount) bytes are in use without keys") }
    }

    // MARK: Data

    /// Checks all data. Stops the process if an invariant is violated.
    func check() throws(Failure) {
        // A command that needed all partitions may have paused long-running commands for a second. Let that pause end,
        // because the checks run commands such as KEYS.
        advance(milliseconds: 1000)
        node.runThreads()
        try takeLateReplies()
        withKeyspaces { keyspaces in
            for keyspace in keyspaces {
                keyspace.checkInvariants()
                keyspace.checkValues()
                for database in 0..<keyspace.databaseCount { learnPayload(of: keyspace, database) }
            }
        }
        // Do not compare during CLIENT PAUSE, because expired keys are then hidden but not removed.
        if let copy, node.core.conditions.current.pauses.isEmpty { try compare(with: copy) }
    }

    private func compare(with copy: Copy) throws(Failure) {
        // A search for expired fields that had already begun misses some. The next one starts after a pause.
        node.expireEverything()
        advance(milliseconds: 1000)
        node.expireEverything()
        // Use the default settings, so that a small output buffer limit does not truncate the replies.
        let settings = node.executors[0].settings
        node.executors[0].settings = ExecutionSettings(Configuration(), node.core.ticks)
        defer { node.executors[0].settings = settings }
        let (original, copied) = (Set(node.contents), Set(copy.node.contents))
        guard original != copied || !copy.refusals.isEmpty else { return }
        let differences =
            original.subtracting(copied).sorted().map { "missing " + Self.excerpt(of: $0, unlike: copied) }
            + copied.subtracting(original).sorted().map { "too much " + Self.excerpt(of: $0, unlike: original) }
        let text = (copy.refusals + differences).map { "\n    \($0)" }.joined()
        throw Failure(description: "a copy has other data: " + text)
    }

    /// Returns the beginning of `line`, and the place where it differs from the most similar one of `others`.
    private static func excerpt(of line: String, unlike others: Set<String>) -> String {
        let bytes = Array(line.utf8)
        let common = others.map { zip($0.utf8, bytes).prefix { $0 == $1 }.count }.max() ?? 0
        func text(_ range: Range<Int>) -> String {
            Array(bytes[range.clamped(to: 0..<bytes.count)]).withBytes { quoted($0) }
        }
        return "\(text(0..<40)) … \(text(common - 40..<common + 80)) (\(bytes.count) bytes)"
    }
}
