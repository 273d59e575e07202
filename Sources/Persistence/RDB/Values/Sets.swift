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
            return listpack.withFullBytes { write(string: $0) }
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
            let isValid = try readString().withBytes { Listpack.isValid($0) && set.takeListpack(from: $0) }
            guard isValid else { throw .brokenCollection(offset: start) }
        default:
            let count = try readLength()
            for index in 0..<count {
                let member = try readString()
                if index == 0 { member.withBytes { set.prepare(for: Int(clamping: count), beginningWith: $0) } }
                guard member.withBytes({ set.insert($0) }) else { throw .brokenCollection(offset: start) }
            }
        }
        guard set.count > 0 else { throw .emptyCollection(offset: start) }
    }
}
