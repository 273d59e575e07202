// Passes the changes of the keys in database 0 to the indexes.

internal import ApusKeyspace
internal import ApusProtocol

final class Indexer: KeyChangeObserver {
    private let indexes: [Index]
    private let table: PrefixTable<Index>

    init(_ indexes: [Index], _ table: PrefixTable<Index>) {
        self.indexes = indexes
        self.table = table
    }

    func readsValue(of key: Bytes, in database: Int) -> Bool {
        var isCovered = false
        if database == 0 { table.forEach(covering: key) { _ in isCovered = true } }
        return isCovered
    }

    func observe(_ change: KeyChange, in keyspace: Keyspace) {
        switch change {
        case .key(let key, 0, let kind):
            switch kind {
            case .written, .loaded, .fieldsExpired(isEmpty: false, _):
                table.forEach(covering: key.bytes) { index in
                    if let paths = keyspace.changedPaths, index.keep(key, despite: paths) { return }
                    index.update(key, to: keyspace.storedEntry(of: key, in: 0), in: keyspace)
                }
            case .deleted, .renamed, .expired, .evicted, .fieldsExpired(isEmpty: true, _):
                table.forEach(covering: key.bytes) { $0.update(key, to: nil, in: keyspace) }
            case .amended, .fieldExpired, .event, .fieldEvent: break
            }
        case .flushed(0), .swapped(0, _), .swapped(_, 0): for index in indexes { index.beginAgain() }
        case .slotGone(let slot): for index in indexes { index.removeSlot(slot) }
        case .key, .flushed, .swapped, .invalidated: break
        }
    }
}
