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
        guard Listpack.isValid(bytes), count == 0 else { return false }
        let loaded = Listpack(loading: bytes, memory: keyspace.memory)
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
    ///
    /// - Complexity: O(*n* log *n*). Duplicates are found by sorting the fields' hash codes, because a listpack has no
    ///   hash table.
    func fieldShape(hasher: KeyHasher) -> FieldShape? {
        var (shape, fields): (FieldShape, [(hash: UInt64, offset: Int)]) = (FieldShape(), [])
        var offset = first
        while let here = offset {
            let valueOffset = end(of: here)
            guard valueOffset < endOffset else { return nil }
            fields.append((self[here].withBytes { hasher.hash(of: $0) }, here))
            shape.longest = max(shape.longest, self[here].byteCount, self[valueOffset].byteCount)
            shape.count += 1
            offset = next(after: valueOffset)
        }
        fields.sort { $0.hash < $1.hash }
        return hasDuplicates(fields) ? nil : shape
    }

    /// Whether two of the elements are equal. `elements` must be sorted by hash.
    private func hasDuplicates(_ elements: [(hash: UInt64, offset: Int)]) -> Bool {
        for (index, element) in elements.enumerated() {
            for other in elements[(index + 1)...].prefix(while: { $0.hash == element.hash }) {
                let isTwin = self[element.offset].withBytes { one in
                    self[other.offset].withBytes { one.isEqual(to: $0) }
                }
                if isTwin { return true }
            }
        }
        return false
    }
}
