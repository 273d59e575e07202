// Encodes and decodes hashes in RDB format: as a listpack, or as fields and values. Older encodings are only decoded.
//
// Hashes with fields that expire have one type in Valkey: the expiry follows each value, −1 if there is none. Redis has
// two types for them, of which Apus writes the first. Their `early` variants lack the earliest expiry:
//
//     earliest expiry; count; for each field its expiry − earliest + 1 (0: no expiry), field, value
//     earliest expiry; a listpack of field, value, expiry (0: none), …

internal import ApusKeyspace
internal import ApusProtocol

extension RDBEncoder {
    /// Writes the type and the fields of `hash`.
    mutating func write(hash: HashValue) {
        if let listpack = hash.listpack {
            write(type: .hashAsListpack)
            return write(listpack: listpack)
        }
        let isVolatile = hash.isVolatile
        begin(hashOf: hash.count, isVolatile: isVolatile)
        hash.forEachWithExpiry { write(field: $0, $1, expiry: $2, isVolatile: isVolatile) }
    }

    mutating func begin(hashOf count: Int, isVolatile: Bool) {
        if isVolatile, version.isOnlyOfRedis {
            write(type: .hashWithTimes)
            // The earliest expiry of a hash that comes in parts is not known yet. With 1, all times are absolute.
            write(fixed: Int64(1))
        } else {
            write(type: isVolatile ? .volatileHash : .hash)
        }
        write(length: UInt64(count))
    }

    mutating func write(field: StringValue, _ value: StringValue, expiry: Int64?, isVolatile: Bool) {
        if isVolatile, version.isOnlyOfRedis {
            write(length: expiry.map { UInt64(min(max($0, 1), RDBVersion.latestFieldExpiry)) } ?? 0)
        }
        write(string: field)
        write(string: value)
        if isVolatile, !version.isOnlyOfRedis { write(fixed: expiry ?? FieldExpiry.none) }
    }
}

/// The expiry of a field in a volatile hash: Unix milliseconds, or `none`.
private enum FieldExpiry {
    static let none: Int64 = -1
}

extension RDBVersion {
    /// A time in the year 4199. Redis refuses fields that expire later.
    public static let latestFieldExpiry: Int64 = 1 << 46 - 1
}

extension RDBDecoder {
    /// Adds the fields of a value of `type` to `hash`.
    mutating func readHash(of type: RDBType, into hash: HashValue) throws(RDBError) {
        let start = offset
        switch type {
        case .hashAsListpack:
            let isValid = try withString { hash.load(listpack: $0) }
            guard isValid else { throw .brokenCollection(offset: start) }
        case .hashAsZiplist:
            try readString().withBytes { (bytes) throws(RDBError) in
                var reader = try ZiplistReader(bytes, at: start)
                try load(from: &reader, at: start, into: hash)
            }
        case .hashAsZipmap:
            try readString().withBytes { (bytes) throws(RDBError) in
                var reader = try ZipmapReader(bytes, at: start)
                try load(from: &reader, at: start, into: hash)
            }
        case .hashWithNames, .hashWithNamesAsListpack: try readNamesAndValues(of: type, into: hash)
        case .volatileHash: try readVolatileFields(into: hash)
        case .hashWithTimes: try readFields(after: try readFixed(Int64.self), into: hash)
        case .earlyHashWithTimes: try readFields(after: 1, into: hash)  // With a base of 1, times are absolute.
        case .hashWithTimesAsListpack:
            _ = try readFixed(Int64.self)  // Skips the earliest expiry, since each field has its own.
            try readTriplets(into: hash)
        case .earlyHashWithTimesAsListpack: try readTriplets(into: hash)
        default: try readFields(into: hash)
        }
        guard hash.count > 0 else { throw .emptyCollection(offset: start) }
    }

    private mutating func readFields(into hash: HashValue) throws(RDBError) {
        let start = offset
        let count = try readLength()
        hash.prepare(for: Int(clamping: count))
        for _ in 0..<count {
            let (field, value) = (try readString(), try readString())
            try add(field, value, expiry: nil, to: hash, at: start)
        }
    }

    private mutating func readVolatileFields(into hash: HashValue) throws(RDBError) {
        let start = offset
        hash.convert()
        for _ in 0..<(try readLength()) {
            let (field, value) = (try readString(), try readString())
            let time = try readFixed(Int64.self)
            guard time >= FieldExpiry.none else { throw .brokenCollection(offset: start) }
            try add(field, value, expiry: time == FieldExpiry.none ? nil : time, to: hash, at: start)
        }
    }

    /// Reads fields whose expiry is stored as `expiry - earliest + 1`, or as 0 if they have none.
    private mutating func readFields(after earliest: Int64, into hash: HashValue) throws(RDBError) {
        let start = offset
        for _ in 0..<(try readLength()) {
            let distance = try readLength()
            let (field, value) = (try readString(), try readString())
            guard distance > 0 else {
                try add(field, value, expiry: nil, to: hash, at: start)
                continue
            }
            let (expiry, isTooLate) = earliest.addingReportingOverflow(Int64(clamping: distance - 1))
            guard !isTooLate, expiry >= 0 else { throw .brokenCollection(offset: start) }
            try add(field, value, expiry: expiry, to: hash, at: start)
        }
    }

    private mutating func readTriplets(into hash: HashValue) throws(RDBError) {
        let start = offset
        try readString().withBytes { (bytes) throws(RDBError) in
            guard Listpack.isValid(bytes) else { throw .brokenCollection(offset: start) }
            var (field, value): (StringValue?, StringValue?)
            try Listpack.forEachElement(of: bytes) { (element) throws(RDBError) in
                guard let name = field, let content = value else {
                    if field == nil { field = element } else { value = element }
                    return
                }
                guard case .integer(let expiry) = element, expiry >= 0,
                    name.withBytes({ name in
                        content.withBytes { hash.load(name, $0, expiry: expiry == 0 ? nil : expiry) }
                    })
                else { throw .brokenCollection(offset: start) }
                (field, value) = (nil, nil)
            }
            guard field == nil else { throw .brokenCollection(offset: start) }
        }
    }

    private func add(
        _ field: RDBString,
        _ value: RDBString,
        expiry: Int64?,
        to hash: HashValue,
        at start: Int
    ) throws(RDBError) {
        let isNew = field.withBytes { field in value.withBytes { hash.load(field, $0, expiry: expiry) } }
        guard isNew else { throw .brokenCollection(offset: start) }
    }

    private func load(from reader: inout some PairReader, at start: Int, into hash: HashValue) throws(RDBError) {
        while let field = try reader.next() {
            guard let value = try reader.next(),
                field.withBytes({ field in value.withBytes { hash.load(field, $0) } })
            else { throw .brokenCollection(offset: start) }
        }
    }
}

/// A reader of a ziplist or zipmap that returns fields and values alternately.
private protocol PairReader {
    mutating func next() throws(RDBError) -> StringValue?
}

extension ZiplistReader: PairReader {}
extension ZipmapReader: PairReader {}
