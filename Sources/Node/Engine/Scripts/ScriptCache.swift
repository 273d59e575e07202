// The scripts that EVALSHA can run.

struct ScriptCache {
    enum Origin {
        case eval, load
        /// Another node may have it from SCRIPT LOAD, and a MULTI needs all its copies at once. So only their number
        /// is limited.
        case copy
    }

    private final class Item {
        let origin: Origin
        let program: Program
        /// The value of `useCount` at the last lookup in this cache.
        var lastUse = 0

        init(_ program: Program, _ origin: Origin) { (self.program, self.origin) = (program, origin) }
    }

    private var byDigest: [HashableBytes: Item] = [:]
    /// With this index, EVAL need not compute a digest.
    private var bySource: [HashableBytes: Item] = [:]
    /// The scripts that came with EVAL and not with SCRIPT LOAD.
    private var evictable: [Item] = []
    private var useCount = 0
    /// The size of all sources.
    private(set) var byteCount = 0

    /// The maximum number of `evictable` scripts, as in Valkey. Applications that generate a script for each call would
    /// otherwise fill the memory.
    private static let evictableLimit = 500

    var count: Int { byDigest.count }

    mutating func program(digest: HashableBytes) -> Program? { use(byDigest[digest]) }
    mutating func program(source: HashableBytes) -> Program? { use(bySource[source]) }

    func contains(_ program: Program) -> Bool {
        byDigest[HashableBytes(ignoringCase: program.name)]?.program === program
    }

    mutating func add(_ program: Program, from origin: Origin) {
        let digest = HashableBytes(ignoringCase: program.name)
        if let present = byDigest[digest] {
            if origin == .load { evictable.removeAll { $0 === present } }
            return
        }
        let item = Item(program, origin)
        (byDigest[digest], bySource[HashableBytes(program.source)]) = (item, item)
        byteCount += program.source.count
        _ = use(item)
        if origin != .load { evictable.append(item) }
    }

    /// Removes the least recently used scripts of EVAL, but never the last one. Returns their number.
    ///
    /// - Parameter byteLimit: for their sources; 0 means none.
    mutating func evict(byteLimit: Int) -> Int {
        let formerCount = evictable.count
        if formerCount > Self.evictableLimit, let oldest = evictable.min(by: { $0.lastUse < $1.lastUse }) {
            remove(oldest)
        }
        let limited = byteLimit == 0 ? [] : evictable.filter { $0.origin == .eval }
        var excess = limited.reduce(-byteLimit) { $0 + $1.program.source.count }
        for item in limited.sorted(by: { $0.lastUse < $1.lastUse }).dropLast() where excess > 0 {
            excess -= item.program.source.count
            remove(item)
        }
        return formerCount - evictable.count
    }

    private mutating func remove(_ item: Item) {
        evictable.removeAll { $0 === item }
        byDigest[HashableBytes(ignoringCase: item.program.name)] = nil
        bySource[HashableBytes(item.program.source)] = nil
        byteCount -= item.program.source.count
    }

    private mutating func use(_ item: Item?) -> Program? {
        useCount += 1
        item?.lastUse = useCount
        return item?.program
    }
}
