// Chooses the RDB type with which a value is written, and the reader for each type.

public import ApusKeyspace
public import ApusProtocol

extension RDBEncoder {
    /// Writes the type and the value of `entry`.
    public mutating func write(typeAndValueOf entry: Entry, in keyspace: Keyspace) {
        switch entry.type {
        case .string:
            write(type: .string)
            write(string: entry.string)
        case .list: write(list: ListValue(entry: entry, keyspace: keyspace))
        case .set: write(set: SetValue(entry: entry, keyspace: keyspace))
        case .sortedSet: write(sortedSet: SortedSetValue(entry: entry, keyspace: keyspace))
        case .hash: write(hash: HashValue(entry: entry, keyspace: keyspace))
        case .stream: write(stream: StreamValue(entry: entry, keyspace: keyspace))
        case .boxed:
            guard let value = entry.box?.anyValue as? any StoredValue else {
                preconditionFailure("a type has no format")
            }
            write(boxed: value)
        }
    }

    mutating func write(listpack: Listpack) {
        guard version.includes(.redis88) else { return listpack.withFullBytes { write(string: $0) } }
        listpack.withShortestFullBytes { write(string: $0) }
    }

    mutating func write(string: StringValue) {
        switch string {
        case .integer(let number): write(string: number)
        case .bytes(let bytes): write(string: bytes)
        }
    }
}

/// A type of value that can be read.
enum RDBValueType {
    case builtIn(RDBType)
    case boxed(any StoredValue.Type)

    /// The number of the type in the format.
    var number: UInt8 {
        switch self {
        case .builtIn(let type): type.number
        case .boxed(let type): type.format.number
        }
    }
}

extension RDBDecoder {
    /// Returns the type of the next value, which has this number; nil if it is neither built in nor among `types`.
    func valueType(numbered number: UInt8, among types: [any StoredValue.Type]) -> RDBValueType? {
        if let type = RDBType(number: number, in: version) { return .builtIn(type) }
        return boxedType(numbered: number, among: types).map { .boxed($0) }
    }

    mutating func readValue(
        of type: RDBValueType,
        key: Bytes,
        expiry: Int64?,
        in keyspace: Keyspace
    ) throws(RDBError) -> DetachedEntry {
        switch type {
        case .builtIn(let type): return try readValue(of: type, key: key, expiry: expiry, in: keyspace)
        case .boxed(let type): return try readBoxed(type, key: key, expiry: expiry, in: keyspace)
        }
    }

    /// Reads a value of `type` as an entry of `key`. The entry is not in a database yet.
    public mutating func readValue(
        of type: RDBType,
        key: Bytes,
        expiry: Int64?,
        in keyspace: Keyspace
    ) throws(RDBError) -> DetachedEntry {
        switch type {
        case .string: return try withString { keyspace.makeDetached($0, key: key, expiry: expiry) }
        case .roaringBitmap:
            return try RoaringBitmap(from: &self).string.withBytes {
                keyspace.makeDetached($0, key: key, expiry: expiry)
            }
        case .hashWithTemplate, .hashWithTemplateAsListpack:
            throw .invalidValue("the field names of the hash are in the file that it comes from", offset: offset)
        case .list, .listAsZiplist, .listOfZiplists, .listOfListpacks:
            return try keyspace.makeDetached(ListValue.self, key: key, expiry: expiry) { (list) throws(RDBError) in
                try readList(of: type, into: list)
            }
        case .set, .setOfIntegers, .setAsListpack, .setWithTimes, .setWithTimesAsListpack:
            return try keyspace.makeDetached(SetValue.self, key: key, expiry: expiry) { (set) throws(RDBError) in
                try readSet(of: type, into: set)
            }
        case .sortedSet, .sortedSetAsText, .sortedSetAsZiplist, .sortedSetAsListpack:
            return try keyspace.makeDetached(SortedSetValue.self, key: key, expiry: expiry) { (set) throws(RDBError) in
                try readSortedSet(of: type, into: set)
            }
        case .hash, .hashAsZipmap, .hashAsZiplist, .hashAsListpack, .volatileHash, .hashWithTimes,
            .hashWithTimesAsListpack, .earlyHashWithTimes, .earlyHashWithTimesAsListpack, .hashWithNames,
            .hashWithNamesAsListpack:
            return try keyspace.makeDetached(HashValue.self, key: key, expiry: expiry) { (hash) throws(RDBError) in
                try readHash(of: type, into: hash)
            }
        case .stream, .streamWithCounts, .streamWithActivity, .streamWithMessages, .streamWithReleased:
            return try keyspace.makeDetached(StreamValue.self, key: key, expiry: expiry) { (stream) throws(RDBError) in
                try readStream(of: type, into: stream)
            }
        }
    }
}
