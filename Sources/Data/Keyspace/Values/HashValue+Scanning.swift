// Iterates over the fields of a hash: all at once, with a cursor while the hash changes, or at random.

internal import ApusProtocol

extension HashValue {
    /// The number of fields that have not expired.
    ///
    /// - Complexity: O(1), or O(*n*) while there may be expired fields.
    public var unexpiredCount: Int {
        guard mayHaveExpiredFields else { return count }
        var living = 0
        forEach { _, _ in
            living += 1
            return true
        }
        return living
    }

    /// Visits the fields that have not expired until `body` returns false. `body` must not change this hash.
    @inline(__always)
    public func forEach(while body: (_ field: StringValue, _ value: StringValue) -> Bool) {
        guard isSmall else {
            let mayBeStale = mayHaveExpiredFields
            return table.forEach { element in
                if mayBeStale, keyspace.isExpired(element.expiry) { return true }
                return body(.bytes(element.field), .bytes(element.value))
            }
        }
        let pack = pack
        var offset = pack.first
        while let here = offset {
            let valueOffset = pack.end(of: here)
            guard body(pack[here], pack[valueOffset]) else { return }
            offset = pack.next(after: valueOffset)
        }
    }

    /// Visits all fields with their expiry, including expired fields that are not removed yet.
    public func forEachWithExpiry(_ body: (_ field: StringValue, _ value: StringValue, _ expiry: Int64?) -> Void) {
        guard isSmall else {
            return table.forEach { element in
                body(.bytes(element.field), .bytes(element.value), element.expiry)
                return true
            }
        }
        forEach { field, value in
            body(field, value, nil)
            return true
        }
    }

    /// Visits the next fields from `cursor` on, and returns the next cursor. A scan begins with the cursor 0, and ends
    /// when the result is 0. A small hash is visited in one call, a large one some buckets at a time. Every field that
    /// exists from the start of a scan to its end is visited.
    ///
    /// - Parameter count: the approximate number of fields to visit. The call also ends after about ten times as many
    ///   buckets.
    public func scan(
        from cursor: UInt64,
        count: Int,
        _ body: (_ field: StringValue, _ value: StringValue) -> Void
    ) -> UInt64 {
        guard !isSmall else {
            forEach { field, value in
                body(field, value)
                return true
            }
            return 0
        }
        return table.scan(from: cursor, count: count) { element in
            if !keyspace.isExpired(element.expiry) { body(.bytes(element.field), .bytes(element.value)) }
        }
    }

    // MARK: Random fields

    /// Draws a random field `count` times and visits it. A field may be drawn several times. There must be a field that
    /// has not expired, and expired ones are not drawn.
    public func draw(_ count: Int, _ body: (_ field: StringValue, _ value: StringValue) -> Void) {
        guard mayHaveExpiredFields else {
            for _ in 0..<count { drawCounted(body) }
            return
        }
        // Collects the unexpired fields first, because retrying could take very long if nearly all fields have expired.
        var living: [(field: StringValue, value: StringValue)] = []
        forEach { field, value in
            living.append((field, value))
            return true
        }
        for _ in 0..<count {
            let drawn = living[keyspace.randomIndex(below: living.count)]
            body(drawn.field, drawn.value)
        }
    }

    /// Visits a random field, without checking its expiry.
    private func drawCounted(_ body: (_ field: StringValue, _ value: StringValue) -> Void) {
        guard isSmall else {
            let element = table[table.randomPlace(using: &keyspace.random)]
            return body(.bytes(element.field), .bytes(element.value))
        }
        let pack = pack
        guard let offset = pack.offset(ofIndex: 2 * keyspace.randomIndex(below: count)) else {
            preconditionFailure("a listpack has fewer elements than were counted")
        }
        body(pack[offset], pack[pack.end(of: offset)])
    }

    /// Visits `count` different random fields that have not expired, or all if there are fewer. Each has about the same
    /// probability.
    public func forEachOfSample(_ count: Int, _ body: (_ field: StringValue, _ value: StringValue) -> Void) {
        let total = unexpiredCount
        if !isSmall, !mayHaveExpiredFields, count < total / 3 {
            return keyspace.forEachOfSample(of: table, count: count) { body(.bytes($0.field), .bytes($0.value)) }
        }
        var (left, wanted) = (total, min(count, total))
        forEach { field, value in
            // Selection sampling: choosing with the probability `wanted / left` gives a uniform sample.
            if keyspace.randomIndex(below: left) < wanted {
                body(field, value)
                wanted -= 1
            }
            left -= 1
            return wanted > 0
        }
    }
}

extension Keyspace {
    /// Whether a field with this expiry has expired and expired fields are not ignored.
    @inline(__always)
    func isExpired(_ expiry: Int64?) -> Bool {
        guard let expiry else { return false }
        return expiry < now && lazyExpiry != .ignore
    }
}
