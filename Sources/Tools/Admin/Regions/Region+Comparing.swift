// Reads a standby at one cursor. Its applier rests only until each primary has begun a snapshot. Unlike a client, a
// snapshot also sees the keys that wait for the source to delete them.

internal import ApusCluster
internal import ApusEngine
internal import ApusFeatures
internal import ApusLink
package import ApusProtocol
internal import Synchronization

extension Region {
    /// Passes the RDB files of the archive at a URL and a cursor to a closure, with nil after each.
    package typealias SourceReader = (_ url: String, _ cursor: String, @escaping @Sendable (Bytes?) throws -> Void)
        throws -> Void

    /// - Parameter limit: the number of differences that are named.
    package func compare(limit: Int, with readSource: SourceReader) throws -> StandbyComparison {
        var attempt = try readAtOneCursor()
        for _ in 0..<2 where attempt == nil { attempt = try readAtOneCursor() }
        guard let (state, own) = attempt else {
            throw AdminError(
                "The shards of \(name) do not show one moment, as in a failover or a move. Try again later."
            )
        }
        let source = Digester("the source")
        try readSource(state["source"], state["cursor"]) { try source.read($0?.array[...]) }
        var result = StandbyComparison(own, with: source.contents, at: state.number("time"), limit: limit)
        if case let failure = try info()["standby_error"], !failure.isEmpty { result.failure = failure }
        return result
    }

    /// Returns nil if a batch, a failover or a move has come between the snapshots.
    private func readAtOneCursor() throws -> (State, StandbyComparison.Contents)? {
        let role = try info()["standby_role"]
        guard role == "following" else {
            throw AdminError(role == "none" ? "\(name) is no standby." : "\(name) does not follow yet: it is \(role).")
        }
        let survey = try cluster.steadySurvey()
        try survey.requireOwners()
        guard survey.openSlots.isEmpty, survey.uncoveredSlots.isEmpty else { return nil }
        let state = try order("HOLD")
        let waitingCount = Mutex(survey.owners.count)
        // The task without a node renews the hold. It comes last, so it keeps no snapshot from beginning.
        let parts = try concurrently(survey.owners + [nil], width: survey.owners.count + 1) {
            [self] (node: Survey.Node?) -> Digester? in
            guard let node else {
                while !poll(forSeconds: 1, { waitingCount.withLock { $0 == 0 } }) { try order("HOLD") }
                try order("RELEASE")
                return nil
            }
            var isWaiting = true
            func noteBeginning() { if exchange(&isWaiting, with: false) { waitingCount.withLock { $0 -= 1 } } }
            defer { noteBeginning() }
            let digester = Digester(node.address.description, slots: node.line.slots)
            try SnapshotStream(Connection(to: node.address, cluster.access), for: .backup).read {
                noteBeginning()
                try digester.read($0)
            }
            try digester.read(nil)
            return digester
        }.compactMap { try $0.get() }
        let after = try cluster.steadySurvey()
        guard after.openSlots.isEmpty, survey.owners.allSatisfy({ after[$0.id]?.line.slots == $0.line.slots }),
            parts.allSatisfy({ $0.record?.role == .following && $0.record?.serial == Int(state["serial"]) })
        else { return nil }
        var all = StandbyComparison.Contents()
        for (node, part) in zip(survey.owners, parts) {
            all.keys.merge(exchange(&part.contents.keys, with: [:])) { $1 }
            if node.line.slots.contains(0) { all.definitions = part.contents.definitions }
        }
        return (state, all)
    }
}

/// Reads RDB files. A key replaces that of an earlier file. Thread: one at a time.
private final class Digester: SnapshotConsumer, @unchecked Sendable {
    var contents = StandbyComparison.Contents()
    private(set) var record: StandbyRecord?
    private let inspector = PayloadInspector()
    private let makeReader: () -> SnapshotReader
    private lazy var reader = makeReader()

    init(_ origin: String, slots: SlotSet = SlotSet(0..<slotCount)) {
        let options = CopyOptions(flushes: false, verifies: false, allowsEvictions: false, skipsModuleData: false)
        makeReader = { SnapshotReader(origin, slots: slots, options) }
    }

    /// - Parameter piece: nil at the end of a file.
    func read(_ piece: ArraySlice<UInt8>?) throws {
        var consumer = self
        if let piece { return try reader.read(piece, into: &consumer) }
        try reader.finish(&consumer)
        record = try exchange(&reader, with: makeReader()).standbyRecord?.withBytes { try StandbyRecord($0) }
    }

    func add(_ stored: StoredKey) throws {
        guard let digest = inspector.replicatedDigest(of: stored.payload) else {
            throw AdminError("The value of \(stored.key) cannot be read.")
        }
        contents.keys[stored.key] = ((digest + "\(stored.isBlessed)").hashValue, stored.expiry)
    }

    func add(library: [UInt8]) {
        contents.definitions["the library ".requestBytes + library.prefix { $0 != UInt8(ascii: "\n") }] = [[library]]
    }

    func add(definitions commands: [Request]) {
        var found = Definitions()
        found.add(commands)
        for index in found.indexes {
            contents.definitions["the index ".requestBytes + index.name] = Set(index.commands.map(\.words))
        }
        for words in found.dictionaries.map(\.words) {
            contents.definitions["the dictionary ".requestBytes + words[1]] = [words]
        }
    }
}
