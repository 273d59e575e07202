// Encodes and decodes sets in RDB format: as an intset, as a listpack (from version 11 on), or member by member.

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
        begin(setOf: set.count)
        set.forEach { member in
            write(string: member)
            return true
        }
    }

    mutating func begin(setOf count: Int) {
        write(type: .set)
        write(length: UInt64(count))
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
        default: guard try readMembers(into: set) else { throw .brokenCollection(offset: start) }
        }
        guard set.count > 0 else { throw .emptyCollection(offset: start) }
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
