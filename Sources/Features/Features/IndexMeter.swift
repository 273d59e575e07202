// Measures indexes for tools. It builds them in an engine of its own, which has no sockets and no threads.

internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusJSON
internal import ApusKeyspace
internal import ApusPersistence
internal import ApusProtocol
internal import ApusSearch

/// Thread: one.
package final class IndexMeter {
    private let executor: Executor
    private let session = Session(id: 1, worker: 0, now: 0)

    /// An index merges its segments and links its last vectors within so many ticks after the last write.
    private static let settlingTickCount = 10
    private static let hashTypes: [RDBType] = [
        .hash, .hashAsZipmap, .hashAsZiplist, .hashAsListpack, .earlyHashWithTimes, .earlyHashWithTimesAsListpack,
        .hashWithTimes, .hashWithTimesAsListpack, .hashWithNames, .hashWithNamesAsListpack,
    ]

    package init() {
        let core = Core(
            table: CommandTable(families: [KeyCommands.all], features: [.json, .search]),
            ticks: Ticks(perMicrosecond: 1) { 0 },
            databaseCount: 1,
            isClusterEnabled: false,
            seed: 0,
            wakeups: [{}]
        )
        executor = Executor(core: core, index: 0, settings: ExecutionSettings(Configuration(), core.ticks))
    }

    /// Whether a DUMP payload has a hash or a JSON document. It is not decoded.
    package static func isDocument(_ payload: [UInt8]) -> Bool {
        hashTypes.contains { $0.rawValue == payload.first }
            || payload.withBytes { DumpPayload.holds($0, oneOf: Feature.json.valueTypes) }
    }

    /// Returns the memory of indexes with these documents. Invalid definitions and payloads add nothing.
    ///
    /// - Parameter commands: those that create the indexes.
    package func byteCount(of commands: [[[UInt8]]], with documents: [(key: [UInt8], payload: [UInt8])]) -> Int {
        executor.withPartitions(executor.core.partitions.all) {
            for (key, payload) in documents { key.withBytes { key in payload.withBytes { store($0, as: key) } } }
        }
        for command in commands { run(command) }
        for _ in 0..<Self.settlingTickCount { tick() }
        let byteCount = executor.core.memory.indexBytes
        run(["FLUSHALL", "SYNC"].map { Array($0.utf8) })
        tick()
        return byteCount
    }

    private func store(_ payload: Bytes, as name: Bytes) {
        let key = executor.call.key(of: name)
        let keyspace = executor.call.keyspace(of: key)
        guard let entry = try? DumpPayload.decode(payload, key: name, expiry: nil, in: keyspace, executor.readingRules)
        else { return }
        keyspace.attach(entry, as: key, in: 0)
    }

    private func run(_ words: [[UInt8]]) {
        let request = ReplyBuffer()
        request.array(words.count)
        for word in words { word.withBytes { request.bulk($0) } }
        _ = executor.run(session, request.unsent)
        executor.reply.clear()
    }

    /// Finishes the scans, which go on by messages, and does the periodic work.
    private func tick() {
        var messages: [Message] = []
        repeat {
            messages = []
            executor.core.inboxes[0].takeAll(swapping: &messages)
            for message in messages { executor.handle(message) }
        } while !messages.isEmpty
        for state in executor.core.featureStates { state.tick(executor.call) }
    }
}
