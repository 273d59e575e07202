// Turns a small value into bytes, and these bytes into a value with the same encoding and the same order of elements.
//
// The bytes never leave the process, so their form has no version. A string, a listpack and a set of integers are their
// own bytes. A table is its number of buckets, and then each field and value after its length, all as 16 bits.

internal import ApusProtocol

extension Entry {
    static var greatestColdString: Int { 1 << 20 }
    /// The limit for collections, and for packed strings.
    static var greatestColdBytes: Int { 1 << 16 }

    /// Whether the value is hot, and `withPlainForm` can describe it.
    var hasPlainForm: Bool {
        guard !isLent else { return false }
        switch encoding {
        case .raw, .embedded:
            return string.byteCount <= Self.greatestColdString && usedBytes <= ColdValue.greatestPlainBytes
                && payload.gradualCopy == nil
        case .listpack, .integerSet: return outsideUsedBytes <= Self.greatestColdBytes
        case .hashTable:
            let table = unsafe ElementTable(base: structure)
            return table.usedBytes <= Self.greatestColdBytes && table.volatileCount == 0 && table.listedExpiry == nil
                && aggregate.gradualCopy == nil
        case .boxed: return outsideUsedBytes <= Self.greatestColdBytes && aggregate.box.type.hasPlainForm
        case .integer, .quicklist, .skiplist, .stream, .cold: return false
        }
    }

    func withPlainForm<Result>(_ body: (Bytes) -> Result) -> Result {
        switch encoding {
        case .listpack, .integerSet: body(unsafe Bytes(base: structure, count: aggregate.headByteCount))
        case .hashTable: unsafe ElementTable(base: structure).plainForm.withBytes(body)
        case .boxed: (box?.anyValue?.plainForm ?? []).withBytes(body)
        default: string.withBytes(body)
        }
    }
}

extension Keyspace {
    /// Creates a hot entry like `entry`, which is in no table.
    ///
    /// - Parameter plain: nil if the value is lost. An empty string then stands in for it, so that the running command
    ///   can return. Its node has ended, so no client, replica or file sees the result.
    func makeHot(_ entry: Entry, _ cold: ColdValue, from plain: [UInt8]?) -> Entry {
        let hot = (plain ?? []).withBytes {
            Entry.make(
                entry.key,
                expiry: entry.expiry,
                payload: plain == nil
                    ? stringPayload($0, .raw, keyCount: entry.key.count)
                    : payload(of: cold, $0, keyCount: entry.key.count),
                memory: memory
            )
        }
        hot.access = entry.access
        return hot
    }

    private func boxed(_ type: (some BoxedValue).Type, from plain: Bytes) -> Aggregate {
        boxed(type.make(fromPlainForm: plain))
    }

    private func payload(of cold: ColdValue, _ plain: Bytes, keyCount: Int) -> Payload {
        if let type = cold.boxedType { return .aggregate(boxed(type, from: plain)) }
        switch cold.encoding {
        case .listpack, .integerSet:
            let block = unsafe memory.allocate(plain.count)
            unsafe plain.copy(to: block)
            return .aggregate(unsafe Aggregate(cold.type, cold.encoding, base: block))
        case .hashTable:
            let table = ElementTable(plainForm: plain, holdingValues: cold.type == .hash, in: environment)
            return .aggregate(unsafe Aggregate(cold.type, .hashTable, base: table.base))
        default: return stringPayload(plain, cold.encoding, keyCount: keyCount)
        }
    }

    private func stringPayload(_ plain: Bytes, _ encoding: Encoding, keyCount: Int) -> Payload {
        encoding == .embedded || Self.fits(plain.count, keyCount: keyCount)
            ? .short(plain, encoding) : .outside(StringBlock(copying: plain, memory: memory))
    }
}

extension ElementTable {
    fileprivate var plainForm: [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(usedBytes)
        func append(_ text: Bytes) {
            bytes.append(word: UInt16(text.count))
            bytes.append(text)
        }
        bytes.append(word: UInt16(bucketCount))
        forEach { element in
            append(element.field)
            if holdsValues { append(element.value) }
            return true
        }
        return bytes
    }

    fileprivate init(plainForm bytes: Bytes, holdingValues: Bool, in environment: TableEnvironment) {
        self.init(holdingValues: holdingValues, memory: environment.memory)
        while bucketCount < bytes.word16(at: 0) { addSlot(memory: environment.memory) }
        var offset = 2
        func next() -> Bytes {
            let start = offset + 2
            offset = start + Int(bytes.word16(at: offset))
            return bytes[start..<offset]
        }
        while offset < bytes.count {
            let element = Element(field: next(), value: holdingValues ? next() : bytes[0..<0])
            insertWithoutGrowing(element, hash: environment.hasher.hash(of: element.field), memory: environment.memory)
        }
    }
}
