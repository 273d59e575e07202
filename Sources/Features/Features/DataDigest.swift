// The digests of DEBUG DIGEST and DIGEST-VALUE. They equal those of Redis and Valkey, so a move can be verified. They
// do not depend on the order of keys, on encodings, or on the number of partitions.

package import ApusKeyspace
package import ApusProtocol
internal import CApusOpenSSL

/// A digest of 160 bits. The digest of no data is zero.
package struct DataDigest: ValueDigest {
    private var words = InlineArray<5, UInt32>(repeating: 0)
    /// Whether the times of expiries count. For Redis and Valkey, only their presence counts.
    private let includesTimes: Bool

    package init() { includesTimes = false }
    package init(includesTimes: Bool) { self.includesTimes = includesTimes }

    /// Adds a database, whose keys are spread over `keyspaces`.
    package mutating func add(database: Int, of keyspaces: [Keyspace]) {
        guard keyspaces.contains(where: { $0.count(in: database) > 0 }) else { return }
        append(number: database)
        for keyspace in keyspaces {
            keyspace.forEachValue(in: database) { entry in
                var key = DataDigest(includesTimes: includesTimes)
                key.append(entry.key)
                key.add(valueOf: entry, in: keyspace)
                if entry.isBlessed { key.append(number: 1) }
                add(key)
            }
        }
    }

    /// Adds the type, the value and the expiry of a key.
    package mutating func add(valueOf entry: Entry, in keyspace: Keyspace) {
        append(number: entry.typeNumberInRedis)
        switch entry.type {
        case .string: append(entry.string)
        case .list:
            ListValue(entry: entry, keyspace: keyspace).visit(from: 0) { element in
                append(element)
                return true
            }
        case .set:
            SetValue(entry: entry, keyspace: keyspace).forEachWithExpiry { member, expiry in
                guard let expiry else { return member.withBytes { add($0) } }
                guard expiry >= keyspace.now else { return }
                var element = DataDigest(includesTimes: includesTimes)
                element.append(member)
                element.add(expiry: expiry, mark: Self.fieldExpiryMark)
                add(element)
            }
        case .sortedSet:
            SortedSetValue(entry: entry, keyspace: keyspace).forEach { member, score in
                var element = DataDigest()
                element.append(member)
                element.append(score: score)
                add(element)
            }
        case .hash:
            HashValue(entry: entry, keyspace: keyspace).forEachWithExpiry { field, value, expiry in
                guard expiry ?? .max >= keyspace.now else { return }
                var element = DataDigest(includesTimes: includesTimes)
                element.append(field)
                element.append(value)
                element.add(expiry: expiry, mark: Self.fieldExpiryMark)
                add(element)
            }
        case .stream: append(StreamValue(entry: entry, keyspace: keyspace))
        case .boxed: entry.box?.anyValue?.digest(into: &self)
        }
        add(expiry: entry.expiry, mark: Self.keyExpiryMark)
    }

    /// The digest as 40 hexadecimal digits.
    package var text: String {
        words.indices.map { words[$0].bigEndian.hexText }.joined()
    }

    // MARK: Parts of values

    private static let keyExpiryMark = Array("!!expire!!".utf8)
    private static let fieldExpiryMark = Array("!!hexpire!!".utf8)

    private mutating func add(expiry: Int64?, mark: [UInt8]) {
        guard let expiry else { return }
        mark.withBytes { add($0) }
        if includesTimes { append(.integer(expiry)) }
    }

    /// Appends the entries. As in Redis, consumer groups and producers do not change the digest.
    private mutating func append(_ stream: StreamValue) {
        stream.forEach { item in
            Array("\(item.id.milliseconds).\(item.id.sequence)".utf8).withBytes { append($0) }
            item.forEachField { field, value in
                append(field)
                append(value)
            }
            return true
        }
    }

    /// Appends the text of a score. Unlike in a reply, a whole number has only its significant digits, and an exponent
    /// in place of eight or more zeros. −0 counts as 0, because a listpack stores it so.
    private mutating func append(score: Double) {
        guard let integer = integralValue(score) else { return withDoubleText(score) { append($0) } }
        guard integer.magnitude > 1 << 53 || integer != 0 && integer % 100_000_000 == 0 else {
            return append(.integer(integer))
        }
        var digits = String(score.magnitude.description.prefix { $0 != "e" }).filter { $0 != "." }
        while digits.last == "0" { digits.removeLast() }
        let length = String(integer.magnitude).count
        if length - digits.count < 8 {
            digits += String(repeating: "0", count: max(0, length - digits.count))
        } else {
            if digits.count > 1 { digits.insert(".", at: digits.index(after: digits.startIndex)) }
            digits += "e+\(length - 1)"
        }
        Array(((integer < 0 ? "-" : "") + digits).utf8).withBytes { append($0) }
    }

    private mutating func append(number: Int) {
        [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: number >> $0) }.withBytes { append($0) }
    }

    private mutating func append(_ string: StringValue) { string.withBytes { append($0) } }

    // MARK: Combining

    /// Adds `bytes` so that the order of calls matters.
    package mutating func append(_ bytes: Bytes) {
        add(bytes)
        words = hashOfWords
    }

    /// Adds `bytes` so that the order of calls does not matter.
    private mutating func add(_ bytes: Bytes) { combine(with: Self.hash(of: bytes)) }

    package mutating func add(_ other: DataDigest) { combine(with: other.hashOfWords) }

    private mutating func combine(with hash: InlineArray<5, UInt32>) {
        for index in words.indices { words[index] ^= hash[index] }
    }

    private var hashOfWords: InlineArray<5, UInt32> {
        unsafe withUnsafeBytes(of: words) { buffer in
            unsafe Self.hash(of: Bytes(base: buffer.baseAddress.unsafelyUnwrapped, count: buffer.count))
        }
    }

    private static func hash(of bytes: Bytes) -> InlineArray<5, UInt32> {
        var hash = InlineArray<5, UInt32>(repeating: 0)
        unsafe withUnsafeMutableBytes(of: &hash) { unsafe apus_sha1(bytes.base, bytes.count, $0.baseAddress) }
        return hash
    }
}

extension Entry {
    fileprivate var typeNumberInRedis: Int {
        switch type {
        case .string: 0
        case .list: 1
        case .set: 2
        case .sortedSet: 3
        case .hash: 4
        case .stream: 6
        case .boxed: box?.type.kind.digestNumber ?? 0
        }
    }
}
