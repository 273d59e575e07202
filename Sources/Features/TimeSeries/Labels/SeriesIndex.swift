// The series of one partition by their labels, and the renamed ones of rules by their names.
//
// A partition gets its index when a command first needs it, because observed writes are slower. It may name keys that
// are gone, so its users look at the series themselves.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

/// Thread: the one that has locked the partition.
final class SeriesIndex: KeyChangeObserver {
    private struct Listing: Equatable {
        let labels: [Label]
        /// Set if the series has links, and another key than this.
        let name: [UInt8]?
    }

    private final class Database {
        var listings: [[UInt8]: Listing] = [:]
        var byLabel: [Label: Set<[UInt8]>] = [:]
        var byName: [[UInt8]: Set<[UInt8]>] = [:]

        func update(_ key: Bytes, to box: Box<Series>?) {
            guard box != nil || !listings.isEmpty else { return }
            let key = key.array
            let listing = box.map {
                Listing(
                    labels: $0.value.labels,
                    name: $0.value.hasCompanions && $0.value.name != key ? $0.value.name : nil
                )
            }
            let former = listings[key]
            guard listing != former else { return }
            listings[key] = listing
            for label in former?.labels ?? [] { Self.remove(key, under: label, from: &byLabel) }
            for label in listing?.labels ?? [] { byLabel[label, default: []].insert(key) }
            if let name = former?.name { Self.remove(key, under: name, from: &byName) }
            if let name = listing?.name { byName[name, default: []].insert(key) }
        }

        private static func remove<Term>(_ key: [UInt8], under term: Term, from index: inout [Term: Set<[UInt8]>]) {
            index[term]?.remove(key)
            if index[term]?.isEmpty == true { index[term] = nil }
        }
    }

    private unowned let keyspace: Keyspace
    /// Those that were scanned.
    private var databases: [Int: Database] = [:]

    private init(_ keyspace: Keyspace) { self.keyspace = keyspace }

    static func of(_ keyspace: Keyspace, _ call: Call) -> SeriesIndex {
        if let index = keyspace.observer(of: SeriesIndex.self) { return index }
        let index = SeriesIndex(keyspace)
        call.add(index, to: keyspace)
        return index
    }

    func keys(named name: [UInt8], in database: Int) -> Set<[UInt8]> { scanned(database).byName[name] ?? [] }

    /// Returns the keys that have a label of the list with the fewest keys.
    func candidates(withOneOfEach lists: [[Label]], in database: Int) -> Set<[UInt8]> {
        let byLabel = scanned(database).byLabel
        let choices = lists.map { $0.compactMap { byLabel[$0] } }
        let best = choices.min { $0.reduce(0) { $0 + $1.count } < $1.reduce(0) { $0 + $1.count } } ?? []
        return best.dropFirst().reduce(into: best.first ?? []) { $0.formUnion($1) }
    }

    /// Forgets a key that has left with its slot.
    func forget(_ key: Bytes, in database: Int) { databases[database]?.update(key, to: nil) }

    private func scanned(_ number: Int) -> Database {
        if let database = databases[number] { return database }
        let database = Database()
        if keyspace.boxedTypes.contains(where: { $0 == Series.self }) {
            keyspace.forEachKey(in: number, includingHidden: true) { entry in
                if let box = entry.box(of: Series.self) { database.update(entry.key, to: box) }
            }
        }
        databases[number] = database
        return database
    }

    func observe(_ change: KeyChange, in keyspace: Keyspace) {
        switch change {
        case .key(let key, let number, .written), .key(let key, let number, .loaded):
            databases[number]?.update(key.bytes, to: keyspace.storedEntry(of: key, in: number)?.box(of: Series.self))
        case .key(let key, let number, .deleted), .key(let key, let number, .renamed),
            .key(let key, let number, .expired),
            .key(let key, let number, .evicted):
            forget(key.bytes, in: number)
        case .flushed(let number): databases[number] = nil
        case .swapped(let one, let other): (databases[one], databases[other]) = (databases[other], databases[one])
        case .key, .slotGone, .invalidated: break
        }
    }
}
