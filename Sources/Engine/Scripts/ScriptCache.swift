// The scripts that EVALSHA can run.

internal import ApusProtocol

struct ScriptCache {
    private final class Item {
        let program: Program
        /// The value of `useCount` at the last lookup in this cache.
        var lastUse = 0

        init(_ program: Program) { self.program = program }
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

    /// - Returns: whether another script was evicted.
    mutating func add(_ program: Program, isEvictable: Bool) -> Bool {
        let digest = HashableBytes(ignoringCase: program.name)
        if let present = byDigest[digest] {
            if !isEvictable { evictable.removeAll { $0 === present } }
            return false
        }
        let item = Item(program)
        (byDigest[digest], bySource[HashableBytes(program.source)]) = (item, item)
        byteCount += program.source.count
        _ = use(item)
        if isEvictable { evictable.append(item) }
        guard evictable.count > Self.evictableLimit, let oldest = evictable.min(by: { $0.lastUse < $1.lastUse }) else {
            return false
        }
        evictable.removeAll { $0 === oldest }
        byDigest[HashableBytes(ignoringCase: oldest.program.name)] = nil
        bySource[HashableBytes(oldest.program.source)] = nil
        byteCount -= oldest.program.source.count
        return true
    }

    private mutating func use(_ item: Item?) -> Program? {
        useCount += 1
        item?.lastUse = useCount
        return item?.program
    }
}
