// The memory that queries may hold: their rows, the values that a path selects, and cursors.
//
// It is a budget of its own beside `maxmemory`. So a reader is refused, and no key is evicted for it.

internal import Synchronization

/// A node has one. Thread: any.
public final class QueryMemory: Sendable {
    public static let refusal = CommandError.text(
        "ERR The query needs more memory than query-memory-limit leaves. Narrow it, or try again later"
    )

    private let limit = Atomic(QueryMemory.defaultLimit(maxMemory: 0))
    private let used = Atomic(0)

    public init() {}

    public var limitBytes: Int { limit.load(ordering: .relaxed) }
    public var usedBytes: Int { used.load(ordering: .relaxed) }
    public var room: Int { max(0, limitBytes - usedBytes) }

    /// - Parameters:
    ///   - limit: `query-memory-limit`; 0 to follow `maxMemory`.
    ///   - maxMemory: 0 for none.
    public func setLimit(_ limit: Int, maxMemory: Int) {
        self.limit.store(limit > 0 ? limit : Self.defaultLimit(maxMemory: maxMemory), ordering: .relaxed)
    }

    private static func defaultLimit(maxMemory: Int) -> Int { maxMemory > 0 ? max(maxMemory / 4, 8 << 20) : 2 << 30 }

    /// The share of one query or cursor, which returns when this object is freed. Thread: one at a time.
    public final class Reservation {
        public enum Holder {
            /// Its first `step` is free, so that large queries and cursors never keep small ones out.
            case query
            /// It needs the limit only for itself, because the memory of readers must not make a write fail.
            case writer
            /// It leaves an eighth of the limit to queries, which read it.
            case cursor
        }

        /// A query takes memory in such steps, so that threads rarely touch the shared counter.
        public static let step = 64 << 10

        public private(set) var byteCount = 0
        private var takenByteCount = 0
        private let memory: QueryMemory?
        private let holder: Holder

        /// - Parameter memory: nil for no limit.
        public init(in memory: QueryMemory?, for holder: Holder = .query) {
            self.memory = memory
            self.holder = holder
        }

        deinit { if takenByteCount > 0 { memory?.used.subtract(takenByteCount, ordering: .relaxed) } }

        /// Announces memory. After an error, the reservation is as before.
        @inline(__always)
        public func grow(by count: Int) throws(CommandError) {
            let free = holder == .cursor ? 0 : Self.step
            if count > takenByteCount + free - byteCount { try take(count) }
            byteCount += count
        }

        public func shrink(by count: Int) {
            assert((0...byteCount).contains(count), "only reserved memory can be returned")
            byteCount -= count
            guard takenByteCount - byteCount > 2 * Self.step else { return }
            memory?.used.subtract(takenByteCount - byteCount, ordering: .relaxed)
            takenByteCount = byteCount
        }

        @inline(never)
        private func take(_ count: Int) throws(CommandError) {
            guard let memory else { return }
            let limit = holder == .cursor ? memory.limitBytes - memory.limitBytes / 8 : memory.limitBytes
            guard count <= limit - byteCount else { throw QueryMemory.refusal }
            let missing = byteCount + count - takenByteCount
            guard memory.used.add(missing, ordering: .relaxed).newValue <= limit || holder == .writer else {
                memory.used.subtract(missing, ordering: .relaxed)
                throw QueryMemory.refusal
            }
            takenByteCount += missing
        }
    }
}
