// Finds the other series of a rule, which the command does not name.
//
// A rule counts only while both series know each other by their `name`. So a deletion, an expiry or a copy of one needs
// no change of the other. After a RENAME, the `SeriesIndex` knows the key of a name.

internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol

/// A series and its key. It is valid during one command.
struct KeyedSeries {
    let key: [UInt8]
    let box: Box<Series>
}

struct RuleLinks {
    /// Until the node has had a rule, a command needs only the partitions of its keys.
    static func scope(where needsLinks: @escaping @Sendable (Arguments) -> Bool = { _ in true }) -> Command.Scope {
        .keysAndCompanions { arguments, partitions in partitions.mayHaveCompanions && needsLinks(arguments) }
    }

    private let call: Call
    private let own: KeyedSeries
    private let slot: Int

    init(of key: Key, _ box: Box<Series>, _ call: Call) throws(CommandError) {
        self.call = call
        own = KeyedSeries(key: key.bytes.array, box: box)
        slot = key.slot
        // The first rule of the node may be newer than the command's choice of partitions.
        guard !box.value.hasCompanions || call.isClusterEnabled || call.keyspaces.count == call.partitionCount else {
            throw .text("TRYAGAIN TSDB: a compaction rule was created during the command")
        }
    }

    var source: KeyedSeries? {
        source(of: own.box.value).flatMap { destination(named: own.box.value.name, of: $0)?.key == own.key ? $0 : nil }
    }

    /// For each rule; nil if it does not count.
    var destinations: [KeyedSeries?] {
        own.box.value.rules.map { rule in
            destination(named: rule.destination, of: own).flatMap {
                source(of: $0.box.value)?.key == own.key ? $0 : nil
            }
        }
    }

    /// The open bucket of the rule that writes this series.
    var openSample: Sample? { source?.box.value.rules.first { $0.destination == own.box.value.name }?.openSample }

    /// Like `destinations`, but throws if a missing one may be on another node.
    func writableDestinations() throws(CommandError) -> [KeyedSeries?] {
        let found = destinations
        guard !call.host.isReplaying, found.contains(where: { $0 == nil }) else { return found }
        switch call.host.presence(ofSlot: slot) {
        case .served: return found
        case .migrating, .importing:
            throw .text("TRYAGAIN TSDB: the series of a compaction rule are moving to another node")
        case .absent:
            throw .text("ERR TSDB: a series with compaction rules cannot be changed together with keys of other shards")
        }
    }

    private func source(of series: Series) -> KeyedSeries? {
        series.source.flatMap { find($0) { $0.rules.contains { $0.destination == series.name } } }
    }

    private func destination(named name: [UInt8], of source: KeyedSeries) -> KeyedSeries? {
        find(name) { $0.source == source.box.value.name }
    }

    private func find(_ name: [UInt8], where isWanted: (Series) -> Bool) -> KeyedSeries? {
        func series(at key: [UInt8]) -> KeyedSeries? {
            key.withBytes { bytes in
                let located = call.key(of: bytes)
                guard !call.isClusterEnabled || located.slot == slot,
                    let box = call.peek(located, reportsMiss: false)?.box(of: Series.self), box.value.name == name,
                    box.value.family == own.box.value.family,
                    isWanted(box.value)
                else { return nil }
                return KeyedSeries(key: key, box: box)
            }
        }
        if let found = series(at: name) { return found }
        if let found = series(at: own.key) { return found }
        let keyspaces = call.isClusterEnabled ? [call.keyspace(ofSlot: slot)] : call.keyspaces
        let others = keyspaces.flatMap { SeriesIndex.of($0, call).keys(named: name, in: call.database) }
        for key in others.sorted(by: { $0.lexicographicallyPrecedes($1) }) {
            if let found = series(at: key) { return found }
        }
        return nil
    }
}

extension Series: LinkedValue {
    static func checkMayLeaveSlot(_ key: Key, _ call: Call) throws(CommandError) {
        guard let box = call.peek(key, reportsMiss: false)?.box(of: Series.self) else { return }
        let isLinked: Bool
        if call.host.presence(ofSlot: key.slot) == .served {
            let links = try RuleLinks(of: key, box, call)
            isLinked = links.source != nil || links.destinations.contains { $0 != nil }
        } else {
            // The other series may be on another node, so only its name can tell.
            let names = box.value.rules.map(\.destination) + [box.value.source].compactMap { $0 }
            isLinked = names.contains { $0.withBytes { call.key(of: $0).slot } == key.slot }
        }
        guard isLinked else { return }
        throw .text(
            "CROSSSLOT TSDB: a compaction rule needs both series in one slot. Keep the hash tag, or use COPY and DEL"
        )
    }
}

extension KeyedSeries {
    /// Changes a series that the command does not name.
    func change(_ event: KeyEvent, _ call: Call, _ body: (inout Series) -> Void) {
        key.withBytes { bytes in
            let key = call.key(of: bytes)
            call.executor.preserve(key, in: call.database)
            call.change(box, of: key, event, body)
        }
    }
}
