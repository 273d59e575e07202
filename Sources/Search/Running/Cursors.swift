// The rows of aggregations that clients read in portions. They are complete, so later writes and moves change nothing.

internal import ApusEngine
internal import ApusProtocol
internal import ApusScatterGather
internal import Synchronization

final class Cursors: Sendable {
    struct Cursor {
        var table: ResultTable
        let user: [UInt8]
        /// The rows in one reply.
        var count: Int
        let idleMilliseconds: Int
        let byteCount: Int
        var lastUse = Budget.now
    }

    static let greatestIdleMilliseconds = 300_000
    private static let countLimit = 1024
    private static let byteLimit = 1 << 30

    private let cursors = Mutex<[Int: Cursor]>([:])

    /// Writes the next rows, and the number with which the client gets more; 0 at the end.
    func write(_ cursor: Cursor, id: Int? = nil, to reply: ReplyBuffer) throws {
        var (cursor, next) = (cursor, 0)
        let page = cursor.table.take(cursor.count)
        cursor.lastUse = Budget.now
        if !cursor.table.rows.isEmpty {
            next = id ?? Int.random(in: 1..<1 << 53)
            try cursors.withLock { cursors in
                guard
                    id != nil
                        || cursors.count < Self.countLimit
                            && cursors.values.reduce(cursor.byteCount, { $0 + $1.byteCount }) <= Self.byteLimit
                else {
                    throw SearchError("ERR A node has at most \(Self.countLimit) cursors with 1 GB together")
                }
                cursors[next] = cursor
            }
        }
        reply.array(2)
        page.write(to: reply)
        reply.integer(next)
    }

    /// Only the user who has created a cursor can find it.
    func take(_ id: Int, of user: [UInt8]) -> Cursor? {
        cursors.withLock { $0[id]?.user == user ? $0.removeValue(forKey: id) : nil }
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
