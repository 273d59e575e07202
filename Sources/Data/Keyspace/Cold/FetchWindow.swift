// The reads of work that finds its keys on the way, such as a query or the expiry of fields.

/// Keeps a bounded number of values from the disk in memory, each with a tag that names its key. Thread: one at a time.
package struct FetchWindow<Tag> {
    private var items: [(tag: Tag, fetch: any ColdFetch, byteCount: Int)] = []
    /// The memory that the values would need if they were hot.
    package private(set) var byteCount = 0

    /// All such work together has the share of the disk that one client has.
    private static var client: Int64 { -1 }

    package init() {}

    package var isEmpty: Bool { items.isEmpty }
    package var isFull: Bool { items.count >= 256 || byteCount >= 256 << 10 }
    package var tags: [Tag] { items.map(\.tag) }
    package var first: (any ColdFetch)? { items.first?.fetch }
    /// A read that has not ended yet.
    package var running: (any ColdFetch)? { items.last { !$0.fetch.hasEnded }?.fetch }

    /// Begins to read a value, even if the window is full. Returns nil if the value stays in memory.
    @discardableResult
    package mutating func fetch(_ value: ColdValue, for tag: @autoclosure () -> Tag) -> (any ColdFetch)? {
        guard let fetch = value.holder.fetch(value.body, for: Self.client, isAhead: false) else { return nil }
        if !items.contains(where: { $0.fetch === fetch }) {
            items.append((tag(), fetch, value.plainBytes))
            byteCount += value.plainBytes
        }
        return fetch
    }

    /// Whether a value can be read without waiting. Otherwise this begins to read it.
    ///
    /// - Parameter ended: the read that `takeEnded` has returned for the key. The key may have another value by now.
    package mutating func canRead(
        _ value: ColdValue,
        after ended: (any ColdFetch)?,
        orFetchFor tag: @autoclosure () -> Tag
    ) -> Bool {
        guard let present = value.holder.fetch(value.body, for: Self.client, isAhead: false) else { return true }
        if present === ended { return present.failure == nil }
        return withExtendedLifetime(present) { fetch(value, for: tag()) == nil }
    }

    /// Returns the oldest read if it has ended. Its value stays in memory while the caller keeps the fetch.
    package mutating func takeEnded() -> (tag: Tag, fetch: any ColdFetch)? {
        guard items.first?.fetch.hasEnded == true else { return nil }
        let item = items.removeFirst()
        byteCount -= item.byteCount
        return (item.tag, item.fetch)
    }
}
