// Gives access to small hashes for saving, and loads hashes from untrusted bytes. Rejects duplicate fields.

public import ApusProtocol

extension HashValue {
    /// The fields and values of a small hash. The listpack is valid until the next change of the hash.
    public var listpack: Listpack? { isSmall ? pack : nil }

    /// Adds a field from untrusted data. Returns false if it already exists.
    public func load(_ field: Bytes, _ value: Bytes, expiry: Int64? = nil) -> Bool {
        guard findIncludingExpired(field) == nil else { return false }
        return set(field, to: value, expiry: expiry.map(ExpiryRule.at) ?? .discard)
    }

    /// Replaces this hash, which must be empty, by the one in `bytes`, an untrusted listpack. Returns false if the
    /// listpack is not a valid hash.
    public func load(listpack bytes: Bytes) -> Bool {
        guard count == 0, let loaded = Listpack(loading: bytes, memory: keyspace.memory) else { return false }
        guard let shape = loaded.fieldShape(hasher: keyspace.environment.hasher) else {
            loaded.free(to: keyspace.memory)
            return false
        }
        pack.free(to: keyspace.memory)
        pack = loaded
        prepare(for: shape.count, ofBytes: shape.longest)
        return true
    }
}

/// Properties of a listpack of fields and values.
struct FieldShape {
    fileprivate(set) var count = 0
    /// The length of the longest field or value, in bytes.
    fileprivate(set) var longest = 0
}

extension Listpack {
    /// Measures a listpack of fields and values. Returns nil if a value is missing or a field occurs twice.
    func fieldShape(hasher: KeyHasher) -> FieldShape? {
        let count = count
        guard count.isMultiple(of: 2), !hasDuplicates(stride: 2, hasher: hasher) else { return nil }
        var (shape, cursor) = (FieldShape(count: count / 2), ListpackCursor(self))
        for _ in 0..<count { shape.longest = max(shape.longest, cursor.value().byteCount) }
        return shape
    }
}
