// The payload of DUMP and RESTORE: a value in RDB format, the version (2 bytes) and a CRC-64 of both (8 bytes).

public import ApusKeyspace
public import ApusProtocol

/// The reason why a payload is refused. Redis has one error text for each.
public enum DumpError: Error, Equatable {
    /// The payload is too short, has an unsupported RDB version, or has a wrong checksum.
    case versionOrChecksum
    /// The version and the checksum were accepted, but the content is invalid.
    case content(RDBError)
}

extension DumpError {
    /// The error as a line for the log.
    ///
    /// - Parameter payload: the payload that was refused.
    public func description(of payload: Bytes) -> String {
        switch self {
        case .versionOrChecksum: return "The version or the checksum of a payload is wrong"
        case .content(let error):
            let type = payload.isEmpty ? nil : RDBType(number: payload[0], in: .redis7)
            return "\(type?.text ?? "Value") integrity check failed: \(error)"
        }
    }
}

/// Converts the value of a key to and from a payload.
public enum DumpPayload {
    private static let footerByteCount = 10
    /// The size of a payload's type and footer, which surround the value.
    public static let frameByteCount = 1 + footerByteCount

    /// Returns the payload for the value of `entry`.
    public static func encode(
        _ entry: Entry,
        in keyspace: Keyspace,
        version: RDBVersion = .redis7,
        compressing: Bool = true
    ) -> [UInt8] {
        var encoder = RDBEncoder(version: version, compresses: compressing)
        encoder.write(typeAndValueOf: entry, in: keyspace)
        return finish(&encoder)
    }

    /// Returns the payload for a large value, from all its parts in their order.
    static func encode(_ value: CopiedValue, _ parts: [CopiedPart], version: RDBVersion) -> [UInt8] {
        var encoder = RDBEncoder(version: version)
        let groups = value.stream.map { CopiedGroups(of: $0) }
        encoder.begin(value)
        for part in parts {
            encoder.write(part, of: value)
            groups?.add(part, of: value)
        }
        if let stream = value.stream, let groups { encoder.end(stream, groups) }
        return finish(&encoder)
    }

    /// Returns the payload of FUNCTION DUMP, which has the sources of libraries in place of a value.
    public static func encode(libraries: [[UInt8]]) -> [UInt8] {
        var encoder = RDBEncoder()
        for source in libraries {
            encoder.write(byte: RDBOpcode.library)
            source.withBytes { encoder.write(string: $0) }
        }
        return finish(&encoder)
    }

    /// Returns the payload for a key of a file, without decoding the value. It names the oldest version that has the
    /// type, so that as many servers as possible accept it.
    package static func encode(_ key: RDBKey) -> [UInt8] {
        let version: RDBVersion =
            switch key.valueType {
            case .boxed(let type): type.format.leastVersion
            case .builtIn(.volatileHash): .valkey9
            case .builtIn(.setWithTimes): .redis812
            case .builtIn(let type) where type.rawValue <= RDBType.stream.rawValue: RDBVersion(9)
            case .builtIn(let type) where type.rawValue <= RDBType.streamWithCounts.rawValue: .redis7
            case .builtIn(let type) where type.rawValue <= RDBType.streamWithActivity.rawValue: .valkey8
            case .builtIn: key.version
            }
        var bytes = [key.valueType.number]
        bytes.append(key.block[key.value])
        bytes += [UInt8(truncatingIfNeeded: version.number), UInt8(truncatingIfNeeded: version.number >> 8)]
        let checksum = bytes.withBytes { CRC64.checksum(of: $0) }
        return bytes + (0..<8).map { UInt8(truncatingIfNeeded: checksum >> (8 * $0)) }
    }

    private static func finish(_ encoder: inout RDBEncoder) -> [UInt8] {
        encoder.write(fixed: UInt16(encoder.version.number))
        encoder.write(fixed: encoder.bytes.withBytes { CRC64.checksum(of: $0) })
        return encoder.bytes
    }

    /// Decodes the value in `payload` as an entry of `key`. The caller stores the entry with `Keyspace.attach`.
    public static func decode(
        _ payload: Bytes,
        key: Bytes,
        expiry: Int64?,
        in keyspace: Keyspace,
        _ rules: RDBReadingRules = RDBReadingRules()
    ) throws(DumpError) -> DetachedEntry {
        let (content, version) = try checkFooter(of: payload, rules)
        do {
            return try decode(content, version, rules, key: key, expiry: expiry, in: keyspace)
        } catch {
            throw .content(error)
        }
    }

    /// Whether the value in `payload` has one of some types of modules. It is not decoded.
    package static func holds(_ payload: Bytes, oneOf types: [any StoredValue.Type]) -> Bool {
        !payload.isEmpty && payload[0] == RDBOpcode.moduleValue
            && RDBDecoder(payload, version: .redis7, from: 1).boxedType(numbered: payload[0], among: types) != nil
    }

    /// Whether a valid payload has a hash or a string in a form that only Redis 8.10 and later write.
    package static func hasCompactForm(_ payload: Bytes) -> Bool {
        (RDBType.hashWithNamesAsListpack.rawValue...RDBType.roaringBitmap.rawValue).contains(payload[0])
    }

    /// A number that is equal for the payloads of one type and encoding. For a module, it is the id.
    package static func typeNumber(of payload: Bytes) -> UInt64 {
        var decoder = RDBDecoder(payload, version: .redis7, from: 1)
        return payload[0] == RDBOpcode.moduleValue ? (try? decoder.readLength()) ?? 0 : UInt64(payload[0])
    }

    /// Returns the sources in a payload of FUNCTION DUMP.
    public static func decodeLibraries(_ payload: Bytes, _ rules: RDBReadingRules) throws(DumpError) -> [[UInt8]] {
        let (content, version) = try checkFooter(of: payload, rules)
        var decoder = RDBDecoder(content, version: version)
        var sources: [[UInt8]] = []
        do throws(RDBError) {
            while !decoder.isAtEnd {
                let opcode = try decoder.readByte()
                guard opcode == RDBOpcode.library else { throw .unknownType(opcode, offset: decoder.offset - 1) }
                sources.append(try decoder.readString().array)
            }
        } catch {
            throw .content(error)
        }
        return sources
    }

    private static func checkFooter(of payload: Bytes, _ rules: RDBReadingRules) throws(DumpError) -> (
        content: Bytes, version: RDBVersion
    ) {
        guard payload.count >= footerByteCount else { throw .versionOrChecksum }
        let contentEnd = payload.count - footerByteCount
        let version = RDBVersion(Int(payload.word16(at: contentEnd)))
        let summed = payload[0..<contentEnd + 2]
        let checksum = payload.word64(at: summed.count)
        guard version.isReadable(by: rules),
            !rules.checksChecksum || checksum == CRC64.checksum(of: summed)
        else { throw .versionOrChecksum }
        return (payload[0..<contentEnd], version)
    }

    private static func decode(
        _ content: Bytes,
        _ version: RDBVersion,
        _ rules: RDBReadingRules,
        key: Bytes,
        expiry: Int64?,
        in keyspace: Keyspace
    ) throws(RDBError) -> DetachedEntry {
        var decoder = RDBDecoder(content, version: version)
        decoder.longestString = rules.longestString
        let number = try decoder.readByte()
        guard let type = decoder.valueType(numbered: number, among: rules.valueTypes) else {
            if version.includes(.redis810) || version.isValkey, let name = nameOfMissingType(number, in: version) {
                throw .invalidValue("the value is \(name), which this server does not have,", offset: 0)
            }
            throw .unknownType(number, offset: 0)
        }
        let entry = try decoder.readValue(of: type, key: key, expiry: expiry, in: keyspace)
        guard decoder.isAtEnd else { throw .bytesLeft(content.count - decoder.offset, offset: decoder.offset) }
        return entry
    }
}
