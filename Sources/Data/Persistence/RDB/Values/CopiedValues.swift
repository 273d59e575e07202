// Encodes large values that a snapshot has copied in parts: the type and the count first, and then each part.

public import ApusKeyspace
internal import ApusProtocol

extension RDBEncoder {
    /// Writes the type of a value and its length: the number of elements, of list or stream nodes, or of bytes.
    mutating func begin(_ value: CopiedValue) {
        switch value.type {
        case .hash: begin(hashOf: value.count, isVolatile: value.isVolatile)
        case .set: begin(setOf: value.count, isVolatile: value.isVolatile)
        case .sortedSet: begin(sortedSetOf: value.count)
        case .list: begin(listOf: value.nodeCount)
        case .string:
            write(type: .string)
            write(length: UInt64(value.count))  // Not compressed, because that needs the whole string at once.
        case .stream: if let stream = value.stream { begin(stream) }
        case .boxed: preconditionFailure("a boxed value is copied as a whole")
        }
    }

    /// Writes the next elements of a value, but not the pending entries of a stream.
    mutating func write(_ part: CopiedPart, of value: CopiedValue) {
        switch value.type {
        case .hash: part.forEachField { write(field: .bytes($0), .bytes($1), expiry: $2, isVolatile: value.isVolatile) }
        case .set: part.forEachMember { write(member: .bytes($0), expiry: $1, isVolatile: value.isVolatile) }
        case .sortedSet: part.forEachScore { write(member: .bytes($0), score: $1) }
        case .list: part.forEachNode { write(node: $0) }
        case .string: part.forEachPiece { write(raw: $0) }
        case .stream: part.forEachBlock(of: value) { write(block: $0, $1) }
        case .boxed: break
        }
    }
}

extension RDBFileEncoder {
    /// Begins the next key of the current database. Its elements follow in parts.
    public mutating func begin(_ value: CopiedValue) {
        groups = value.stream.map { CopiedGroups(of: $0) }
        writeBeforeKey(value.stream?.messages)
        value.key.withBytes { key in
            write(key, expiry: value.expiry, access: value.access.map(RDBAccess.init), isBlessed: value.isBlessed) {
                $0.begin(value)
            }
        }
    }

    /// Writes the next elements of the value that began last.
    public mutating func write(_ part: CopiedPart, of value: CopiedValue) {
        encoder.write(part, of: value)
        groups?.add(part, of: value)
    }

    /// Completes the value that began last.
    public mutating func end(_ value: CopiedValue) {
        guard let stream = value.stream, let groups else { return }
        encoder.end(stream, groups)
        self.groups = nil
    }
}

extension RDBAccess {
    init(_ access: SavedAccess) {
        switch access {
        case .idleSeconds(let seconds): self = .idleSeconds(seconds)
        case .frequency(let frequency): self = .frequency(UInt8(clamping: frequency))
        }
    }
}
