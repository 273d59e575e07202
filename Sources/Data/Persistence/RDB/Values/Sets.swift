// Encodes and decodes sets in RDB format: as an intset, as a listpack (from version 11 on), or member by member.
//
// Redis 8.12 has two types for sets with members that expire, of which Apus writes the first:
//
//     earliest expiry; count; for each member its expiry − earliest + 1 (0: no expiry), member
//     earliest expiry; a listpack of member, expiry (0: none), …

internal import ApusKeyspace
internal import ApusProtocol

extension RDBEncoder {
    /// Writes the type and the members of `set`.
    mutating func write(set: SetValue) {
        if let integers = set.integers {
            write(type: .setOfIntegers)
            return integers.serialized.withBytes { write(string: $0) }
        }
        if version.hasCompactSets, let listpack = set.listpack {
            write(type: .setAsListpack)
            return write(listpack: listpack)
        }
        let isVolatile = set.isVolatile
        begin(setOf: set.count, isVolatile: isVolatile)
        set.forEachWithExpiry { write(member: $0, expiry: $1, isVolatile: isVolatile) }
    }

    mutating func begin(setOf count: Int, isVolatile: Bool) {
        write(type: isVolatile ? .setWithTimes : .set)
        if isVolatile { write(fixed: Int64(1)) }  // With 1 as the earliest expiry, all times are absolute.
        write(length: UInt64(count))
    }

    mutating func write(member: StringValue, expiry: Int64?, isVolatile: Bool) {
        if isVolatile { write(length: expiry.map { UInt64(max($0, 1)) } ?? 0) }
        write(string: member)
    }
}

extension RDBDecoder {
    /// Adds the members of a value of `type` to `set`.
    mutating func readSet(of type: RDBType, into set: SetValue) throws(RDBError) {
        let start = offset
        switch type {
        case .setOfIntegers:
            let isValid = try readString().withBytes { set.takeIntegers(from: $0) }
            guard isValid else { throw .brokenCollection(offset: start) }
        case .setAsListpack:
            let isValid = try withString { set.takeListpack(from: $0) }
            guard isValid else { throw .brokenCollection(offset: start) }
        case .setWithTimes: try readMembersWithTimes(into: set)
        case .setWithTimesAsListpack: try readPairs(into: set)
        default: guard try readMembers(into: set) else { throw .brokenCollection(offset: start) }
        }
        guard set.count > 0 else { throw .emptyCollection(offset: start) }
    }

    private mutating func readMembersWithTimes(into set: SetValue) throws(RDBError) {
        let start = offset
        let (earliest, count) = (try readFixed(Int64.self), try readLength())
        for _ in 0..<count {
            let distance = Int64(clamping: try readLength())
            let (expiry, isTooLate) = earliest.addingReportingOverflow(distance - 1)
            guard distance == 0 || !isTooLate && (0...RDBVersion.latestFieldExpiry).contains(expiry) else {
                throw .brokenCollection(offset: start)
            }
            try withString { set.put($0, expiry: distance == 0 ? nil : expiry) }
        }
        guard set.count == count else { throw .brokenCollection(offset: start) }
    }

    private mutating func readPairs(into set: SetValue) throws(RDBError) {
        let start = offset
        _ = try readFixed(Int64.self)  // Skips the earliest expiry, since each member has its own.
        let elements = try readListpackElements()
        for index in stride(from: 1, to: elements.count, by: 2) {
            guard let expiry = elements[index].withBytes({ parseInteger($0) }),
                (0...RDBVersion.latestFieldExpiry).contains(expiry)
            else { throw .brokenCollection(offset: start) }
            elements[index - 1].withBytes { set.put($0, expiry: expiry == 0 ? nil : expiry) }
        }
        guard 2 * set.count == elements.count else { throw .brokenCollection(offset: start) }
    }

    /// Returns false if a member occurs twice.
    private mutating func readMembers(into set: SetValue) throws(RDBError) -> Bool {
        var left = Int(clamping: try readLength())
        guard left > 0 else { return true }
        var ahead = self
        try ahead.withString { set.prepare(for: left, beginningWith: $0) }
        if set.listpack != nil {
            var members: [Bytes] = []
            members.reserveCapacity(min(left, 32))
            while members.count < left, let member = readShortString() { members.append(member) }
            guard set.take(members) else { return false }
            left -= members.count
        }
        for _ in 0..<left where try !withString({ set.insert($0) }) { return false }
        return true
    }
}
