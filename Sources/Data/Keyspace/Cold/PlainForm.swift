// Turns a value into bytes, and these bytes into a value with the same encoding and the same order of elements.
//
// The bytes never leave the process, so their form has no version. A string, a listpack and a set of integers are their
// own bytes. Each other structure writes its parts to a `PlainWriter`.

internal import ApusProtocol

extension Entry {
    static var greatestColdString: Int { 16 << 20 }
    /// The limit for the memory of other values. Short elements need several times the size of their content.
    static var greatestColdAggregate: Int { 4 << 20 }
    /// The limit for a plain form that is packed.
    static var greatestColdBytes: Int { 1 << 16 }

    /// Whether the value is hot, and `withPlainForm` can describe it.
    var hasPlainForm: Bool {
        guard !isLent, !isCold, !isInteger else { return false }
        return !isOutside || box?.type.hasPlainForm != false && !isTooLargeForCold && payload.gradualCopy == nil
    }

    /// The value must be hot.
    var isTooLargeForCold: Bool {
        if isString { return string.byteCount > Self.greatestColdString || usedBytes > ColdValue.greatestPlainBytes }
        if encoding == .stream { return unsafe StreamLog(base: structure).usesMore(than: Self.greatestColdAggregate) }
        return outsideUsedBytes > Self.greatestColdAggregate
    }

    func withPlainForm<Result>(_ body: (Bytes) -> Result) -> Result {
        func written(_ write: (inout PlainWriter) -> Void) -> [UInt8] {
            var writer = PlainWriter(capacity: outsideUsedBytes)
            write(&writer)
            return writer.bytes
        }
        return switch encoding {
        case .listpack, .integerSet: body(unsafe Bytes(base: structure, count: aggregate.headByteCount))
        case .hashTable: written { unsafe ElementTable(base: structure).write(to: &$0) }.withBytes(body)
        case .quicklist: written { unsafe Quicklist(base: structure).write(to: &$0) }.withBytes(body)
        case .skiplist: written { unsafe SortedMembers(base: structure).write(to: &$0) }.withBytes(body)
        case .stream: written { unsafe StreamLog(base: structure).write(to: &$0) }.withBytes(body)
        case .boxed: (box?.anyValue?.plainForm ?? []).withBytes(body)
        default: string.withBytes(body)
        }
    }
}

extension Keyspace {
    /// Such a stream stays hot after a read, unless memory is short. A blocked XREAD that wakes would block on the disk.
    func isAwaitedStream(_ entry: Entry, in database: Int) -> Bool {
        entry.type == .stream && database < databaseCount && isAwaited(key(entry.key, in: database), database)
    }

    /// Ends the work that lookups in a value would continue, so that reads after a thaw leave its plain form alone.
    func prepareToFreeze(_ entry: Entry) {
        if entry.encoding == .skiplist { unsafe SortedMembers(base: entry.structure).finishResizing(in: environment) }
    }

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
        hot.evictionBits = entry.evictionBits
        return hot
    }

    private func boxed(_ type: (some BoxedValue).Type, from plain: Bytes) -> Aggregate {
        boxed(type.make(fromPlainForm: plain))
    }

    private func payload(of cold: ColdValue, _ plain: Bytes, keyCount: Int) -> Payload {
        if let type = cold.boxedType { return .aggregate(boxed(type, from: plain)) }
        var reader = PlainReader(plain)
        let base: UnsafeMutableRawPointer
        switch cold.encoding {
        case .listpack, .integerSet:
            unsafe base = memory.allocate(plain.count)
            unsafe plain.copy(to: base)
        case .hashTable:
            unsafe base = ElementTable(from: &reader, holdingValues: cold.type == .hash, in: environment).base
        case .quicklist: unsafe base = Quicklist(from: &reader, memory: memory).base
        case .skiplist: unsafe base = SortedMembers(from: &reader, in: environment).base
        case .stream: unsafe base = StreamLog(from: &reader, memory: memory).base
        default: return stringPayload(plain, cold.encoding, keyCount: keyCount)
        }
        return .aggregate(unsafe Aggregate(cold.type, cold.encoding, base: base))
    }

    private func stringPayload(_ plain: Bytes, _ encoding: Encoding, keyCount: Int) -> Payload {
        encoding == .embedded || Self.fits(plain.count, keyCount: keyCount)
            ? .short(plain, encoding) : .outside(StringBlock(copying: plain, memory: memory))
    }
}

extension ElementTable {
    fileprivate func write(to writer: inout PlainWriter) {
        writer.write(count: bucketCount)
        writer.write(count: volatileCount)
        forEach { element in
            writer.write(element.field)
            if holdsValues { writer.write(element.value) }
            if volatileCount > 0 { writer.write(optional: element.expiry) }
            return true
        }
    }

    fileprivate init(from reader: inout PlainReader, holdingValues: Bool, in environment: TableEnvironment) {
        self.init(holdingValues: holdingValues, memory: environment.memory)
        let (wantedCount, isVolatile) = (reader.count(), reader.count() > 0)
        while bucketCount < wantedCount { addSlot(memory: environment.memory) }
        while !reader.isAtEnd {
            let field = reader.text()
            let value = holdingValues ? reader.text() : field[0..<0]
            let element = Element(field: field, value: value, expiry: isVolatile ? reader.optional() : nil)
            insertWithoutGrowing(element, hash: environment.hasher.hash(of: field), memory: environment.memory)
        }
    }
}

extension Quicklist {
    fileprivate func write(to writer: inout PlainWriter) {
        writer.write(count: compressDepth)
        for index in 0..<nodeCount {
            let (form, bytes) = self[index].stored
            writer.write(bytes)
            writer.write(count: Int(form))
            writer.write(count: self[index].count)
        }
    }

    fileprivate init(from reader: inout PlainReader, memory: Memory) {
        self.init(compressDepth: reader.count(), memory: memory)
        while !reader.isAtEnd {
            let node = ListNode(stored: reader.text(), form: reader.count(), count: reader.count(), memory: memory)
            insert(node, at: nodeCount, memory)
        }
    }
}
