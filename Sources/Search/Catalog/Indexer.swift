// Passes the changes of the keys in database 0 to the indexes.

internal import ApusKeyspace
internal import ApusProtocol

final class Indexer: KeyChangeObserver {
    private let indexes: [Index]

    init(_ indexes: [Index]) { self.indexes = indexes }

    func observe(_ change: KeyChange, in keyspace: Keyspace) {
        switch change {
        case .key(let key, 0, let kind):
            switch kind {
            case .written, .loaded, .fieldsExpired(isEmpty: false):
                let entry = keyspace.storedEntry(of: key, in: 0)
                for index in indexes { index.update(key, to: entry, in: keyspace) }
            case .deleted, .renamed, .expired, .evicted, .fieldsExpired(isEmpty: true):
                for index in indexes { index.update(key, to: nil, in: keyspace) }
            case .amended, .fieldExpired, .event, .fieldEvent: break
            }
        case .flushed(0), .swapped(0, _), .swapped(_, 0): for index in indexes { index.beginAgain() }
        case .slotGone(let slot): for index in indexes { index.removeSlot(slot) }
        case .key, .flushed, .swapped, .invalidated: break
        }
    }
}
