// The aggregations that clients read in pages.
//
// If each row depends only on its document, a cursor has just the keys, and each read runs the query for the next of
// them. Otherwise it has the complete rows.

internal import ApusCommands
internal import ApusEngine
internal import ApusScatterGather
internal import Synchronization

final class Cursors: Sendable {
    /// Thread: any. Only the last owner touches the reservation.
    struct Cursor: @unchecked Sendable {
        enum Rest {
            case rows(ResultTable)
            /// - Parameter words: those of the FT.AGGREGATE, with the name of the index in place of an alias.
            case keys(KeyList, words: [[UInt8]], Definition, total: Int)
        }

        let rest: Rest
        let user: [UInt8]
        /// The rows in one reply.
        var count: Int
        let idleMilliseconds: Int
        /// The number of rows, or the bytes of keys, that the client has got.
        fileprivate var position = 0
        fileprivate var lastUse = Budget.now
        fileprivate var reservation: QueryMemory.Reservation?

        init(_ rest: Rest, user: [UInt8], count: Int, idleMilliseconds: Int) {
            self.rest = rest
            self.user = user
            self.count = count
            self.idleMilliseconds = idleMilliseconds
        }
    }

    /// One read. The cursor moves only when its reply is written, so a read that fails can be repeated.
    struct Page {
        fileprivate let id: Int
        fileprivate let range: Range<Int>
        fileprivate let isLast: Bool
    }

    enum Content {
        case rows(ResultTable)
        case query(words: [[UInt8]], KeyPage)
    }

    struct KeyPage {
        let page: Page
        let keys: [[UInt8]]
        /// That of the index when the cursor was created.
        let definition: Definition
        let total: Int
    }

    static let greatestIdleMilliseconds = 300_000
    private static let countLimit = 1024
    /// Lua prints a number with 14 digits.
    private static let ids = 1..<100_000_000_000_000

    private let cursors = Mutex<[Int: Cursor]>([:])

    /// Returns the number with which the client reads the cursor; 0 if nothing is left to read.
    func add(_ cursor: Cursor, _ memory: QueryMemory?) throws -> Int {
        var (cursor, reservation) = (cursor, QueryMemory.Reservation(in: memory, for: .cursor))
        switch cursor.rest {
        case .rows(let table):
            guard !table.rows.isEmpty else { return 0 }
            try reservation.grow(by: table.byteCount)
        case .keys(let keys, let words, _, _):
            guard keys.count > 0 else { return 0 }
            try reservation.grow(by: words.reduce(keys.bytes.count) { $0 + 48 + $1.count })
        }
        cursor.reservation = reservation
        return try cursors.withLock { [cursor] cursors in
            guard cursors.count < Self.countLimit else {
                throw SearchError("ERR A node has at most \(Self.countLimit) cursors")
            }
            let id = Int.random(in: Self.ids)
            cursors[id] = cursor
            return id
        }
    }

    /// Begins a read. Only the user who has created a cursor can find it.
    ///
    /// - Parameter count: the rows of this and later pages.
    func nextPage(of id: Int, for user: [UInt8], count: Int?) -> (page: Page, content: Content)? {
        let found = cursors.withLock { cursors -> Cursor? in
            guard cursors[id]?.user == user else { return nil }
            if let count { cursors[id]?.count = count }
            cursors[id]?.lastUse = Budget.now
            return cursors[id]
        }
        guard let cursor = found else { return nil }
        switch cursor.rest {
        case .rows(var table):
            let rest = table.rows.dropFirst(cursor.position)
            table.rows = rest.prefix(cursor.count)
            let range = cursor.position..<cursor.position + table.rows.count
            return (Page(id: id, range: range, isLast: rest.count <= cursor.count), .rows(table))
        case .keys(let list, let words, let definition, let total):
            // A page has no more rows than any other reply.
            let (keys, end) = list.keys(from: cursor.position, limit: min(cursor.count, QueryPlan.rowLimit))
            let page = Page(id: id, range: cursor.position..<end, isLast: end == list.bytes.count)
            return (page, .query(words: words, KeyPage(page: page, keys: keys, definition: definition, total: total)))
        }
    }

    /// Ends a read, and returns the number with which the client gets more; 0 at the end.
    func finish(_ page: Page) throws -> Int {
        try cursors.withLock { cursors in
            guard let position = cursors[page.id]?.position else { throw SearchError.unknownCursor }
            guard position == page.range.lowerBound else {
                throw SearchError("TRYAGAIN Another connection has read this cursor meanwhile")
            }
            cursors[page.id]?.position = page.range.upperBound
            cursors[page.id]?.lastUse = Budget.now
            if page.isLast { cursors[page.id] = nil }
            return page.isLast ? 0 : page.id
        }
    }

    func remove(_ id: Int, of user: [UInt8]) -> Bool {
        cursors.withLock { $0[id]?.user == user ? $0.removeValue(forKey: id) : nil } != nil
    }

    func removeIdle(_ executor: Executor, _ queue: WorkQueue) {
        let idle = cursors.withLock { cursors in
            let (ids, now) = (Array(cursors.keys), Budget.now)
            return ids.compactMap { id in
                cursors[id].map { now - $0.lastUse > $0.idleMilliseconds } == true
                    ? cursors.removeValue(forKey: id) : nil
            }
        }
        if !idle.isEmpty { queue.run(on: executor) { extendLifetime(idle) } }
    }
}

/// The rows that a request for a cursor wants from a shard.
enum Paging {
    /// All rows. A node of version 1.1 always answers so.
    case none
    /// The rows of the first page, and the keys of the others.
    case first
    /// The rows of some keys.
    case keys([[UInt8]])
}
