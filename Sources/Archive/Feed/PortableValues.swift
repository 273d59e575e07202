// Turns DUMP payloads into commands that Redis, Valkey and Apus all understand, whichever of them has written the payload.

internal import ApusArchive
internal import ApusCommands
internal import ApusFeatures
internal import ApusKeyspace
internal import ApusLogFormat
internal import ApusPersistence
internal import ApusProtocol

/// Thread: one at a time.
final class PortableValues {
    typealias Words = [[UInt8]]

    enum Form {
        /// Commands such as RPUSH and HMSET. Only the types of modules and arrays need RESTORE.
        case readable
        /// As `readable`, but RESTORE for a stream, because Redis drops some pending entries of XCLAIM.
        case exact
        /// RESTORE wherever all servers have the same format.
        case brief
    }

    /// Servers refuse a word of 512 MiB.
    private static let payloadByteLimit = 256 << 20

    private let keyspace = Keyspace(databaseCount: 1, seed: 0)
    private var rules = RDBReadingRules(valueTypes: Feature.allValueTypes)

    /// The source has accepted each payload.
    init() { (rules.acceptsNewerVersions, rules.checksChecksum) = (true, false) }

    /// Returns the commands that replace a key, with its expired fields and members.
    func commands(storing payload: Bytes, as key: Bytes, expiry: Int64?, _ form: Form) throws -> [Words] {
        let (name, time) = (key.array, expiry.map { Array("\(max(1, $0))".utf8) })
        let decoded: DetachedEntry
        do throws(DumpError) {
            decoded = try DumpPayload.decode(payload, key: key, expiry: nil, in: keyspace, rules)
        } catch {
            throw ArchiveError(
                "The key \(name.text.debugDescription) cannot be read. \(error.description(of: payload))"
            )
        }
        var (commands, log) = ([Words](), LogDecoder?.none)
        decoded.withEntry { entry in
            if entry.type == .string, form != .brief {
                let value = entry.string.withBytes { $0.array }
                commands = [[Array("SET".utf8), name, value] + (time.map { [Array("PXAT".utf8), $0] } ?? [])]
            } else if let payload = portablePayload(of: entry, form) {
                let options = ["REPLACE", "ABSTTL"].map { Array($0.utf8) }
                commands = [[Array("RESTORE".utf8), name, time ?? Array("0".utf8), payload] + options]
            } else {
                let decoder = LogDecoder()
                var encoder = AOFBaseEncoder(logOffset: nil, output: decoder.append)
                encoder.write(command: [Array("DEL".utf8), name])
                encoder.write(entry, in: keyspace)
                if let time { encoder.write(command: [Array("PEXPIREAT".utf8), name, time]) }
                encoder.finish()
                log = decoder
            }
        }
        while case .change(let change) = try log?.next() { commands.append(change.words.arrays) }
        return commands
    }

    /// Returns a payload of FUNCTION DUMP in the oldest format.
    func libraries(in payload: Bytes) throws -> [UInt8] {
        DumpPayload.encode(libraries: try DumpPayload.decodeLibraries(payload, rules))
    }

    private func portablePayload(of entry: Entry, _ form: Form) -> [UInt8]? {
        guard form == .brief || form == .exact && entry.type == .stream, !entry.isVolatileSet,
            entry.type != .hash || !HashValue(entry: entry, keyspace: keyspace).isVolatile
        else { return nil }
        func encoded(_ version: RDBVersion) -> [UInt8] { DumpPayload.encode(entry, in: keyspace, version: version) }
        // The format of Redis 8.8 serves only where it differs: for newer parts of streams, and for elements of certain sizes.
        let newest = encoded(.redis88)
        guard newest.count < Self.payloadByteLimit else { return nil }
        return newest.dropLast(10) == encoded(.valkey8).dropLast(10) ? encoded(.redis7) : newest
    }
}
