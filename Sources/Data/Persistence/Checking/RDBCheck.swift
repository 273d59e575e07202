// Checks an RDB file and reports what redis-check-rdb reports.
//
// The lines were compared with those of redis-check-rdb 7.0.15 for healthy files and for 30 kinds of damage. Where
// redis-check-rdb prints a line number of its source code as the reason, this report describes the error in words.

internal import ApusKeyspace
public import ApusProtocol

/// The result of a check.
public struct RDBCheck {
    /// The report. The tool prints these lines and ends with status 0 if the file is intact, and otherwise with 1.
    public private(set) var lines: [String] = []
    public private(set) var isIntact = false
    /// The offset after the RDB data, if they are intact. In an append-only file, the commands begin at this offset.
    public private(set) var end = 0

    private var (keyCount, volatileCount, expiredCount) = (0, 0, 0)
    /// The type of the key that is being checked; nil between two keys. Before the first key, redis-check-rdb shows
    /// type 0.
    private var lastType: UInt8? = 0

    /// - Parameters:
    ///   - file: the content of the file. It may be mapped into memory, because it is read once from its beginning.
    ///   - name: the name of the file in the report.
    ///   - now: the Unix time in milliseconds, for counting the keys that have expired.
    ///   - valueTypes: the boxed types whose values are checked.
    public init(_ file: Bytes, name: String, now: Int64, valueTypes: [any StoredValue.Type] = []) {
        lines.append("[offset 0] Checking RDB file \(name)")
        var rules = RDBReadingRules(valueTypes: valueTypes)
        rules.skipsModuleData = true
        let reader = RDBFileReader(rules)
        do {
            try check(file, with: reader, now: now)
            end = reader.positionInFile
            isIntact = true
            lines.append("[offset \(end)] \\o/ RDB looks OK! \\o/")
        } catch {
            report(error, in: reader)
        }
        lines.append("[info] \(keyCount) keys read")
        lines.append("[info] \(volatileCount) expires")
        lines.append("[info] \(expiredCount) already expired")
    }

    private mutating func check(_ file: Bytes, with reader: RDBFileReader, now: Int64) throws(RDBFileError) {
        let keyspace = Keyspace(databaseCount: 1, seed: 0)
        let pieceByteCount = 1 << 20
        var offset = 0
        while offset < file.count, !reader.isAtEnd {
            let piece = file[offset..<min(offset + pieceByteCount, file.count)]
            reader.append(piece)
            offset += piece.count
            while let item = try reader.next() {
                switch item {
                case .key(let key):
                    note(expiry: key.expiry, now: now)
                    lastType = key.valueType.number
                    try key.check(in: keyspace)
                    lastType = nil
                case .skippedModule(_, .some): note(expiry: nil, now: now)
                default:
                    if let text = text(of: item, hasChecksum: reader.hasChecksum) {
                        lines.append("[offset \(reader.position)] \(text)")
                    }
                }
            }
        }
        try reader.finish()
    }

    private mutating func note(expiry: Int64?, now: Int64) {
        keyCount += 1
        guard let expiry else { return }
        volatileCount += 1
        if expiry < now { expiredCount += 1 }
    }

    private func text(of item: RDBItem, hasChecksum: Bool?) -> String? {
        switch item {
        case .fact(let name, let value) where name.text == RDBFileEncoder.cacheFact:
            "AUX FIELD \(name.text) of \(value.count) bytes"
        case .fact(let name, let value):
            "AUX FIELD \(String(decoding: name, as: UTF8.self)) = '\(String(decoding: value, as: UTF8.self))'"
        case .database(let number): "Selecting DB ID \(number)"
        case .skippedModule(let name, nil): "MODULE AUX for: \(name)"
        case .end:
            hasChecksum.map {
                $0 ? "Checksum OK" : "RDB file was saved with checksum disabled: no check performed."
            }
        default: nil
        }
    }

    // MARK: Errors

    private mutating func report(_ error: RDBFileError, in reader: RDBFileReader) {
        if let opcode = reader.currentOpcode, RDBItemDecoder.isKey(opcode) {
            lastType = opcode
            if error.key != nil { keyCount += 1 }
        }
        lines.append("--- RDB ERROR DETECTED ---")
        lines.append("[offset \(offset(of: error, in: reader))] \(text(of: error))")
        lines.append("[additional info] While doing: \(activity(in: reader, error))")
        if let key = error.key {
            lines.append("[additional info] Reading key '\(String(decoding: key, as: UTF8.self))'")
        }
        if let lastType { lines.append("[additional info] Reading type \(lastType) (\(typeName(lastType)))") }
    }

    /// The number of bytes that redis-check-rdb has read when it reports the error.
    private func offset(of error: RDBFileError, in reader: RDBFileReader) -> Int {
        switch error.reason {
        case .noMagic, .unreadableVersion: RDBVersion.magicByteCount
        case .unreadableItem, .unreadableType: error.offset + 1
        case .wrongChecksum: error.offset + 8
        case .endsTooEarly: reader.position == 0 ? 0 : error.offset
        default: error.offset
        }
    }

    private func text(of error: RDBFileError) -> String {
        switch error.reason {
        case .endsTooEarly: "Unexpected EOF reading RDB file"
        case .noMagic: "Wrong signature trying to load DB from file"
        case .unreadableVersion(let version, _): "Can't handle RDB format version \(version)"
        case .unreadableItem(let type), .unreadableType(let type, _): "Invalid object type: \(type)"
        case .wrongChecksum: "RDB CRC error"
        default: error.reason.text
        }
    }

    private func activity(in reader: RDBFileReader, _ error: RDBFileError) -> String {
        if reader.position == 0 { return "start" }
        if reader.isBeforeChecksum { return "check-sum" }
        if error.key != nil { return "read-object-value" }
        switch reader.currentOpcode {
        case RDBOpcode.expiry, RDBOpcode.expirySeconds: return "read-expire"
        case RDBOpcode.database, RDBOpcode.sizes, RDBOpcode.slotSizes: return "read-len"
        case RDBOpcode.fact: return "read-aux"
        case RDBOpcode.library: return "read-functions"
        case RDBOpcode.moduleData: return "read-module-aux"
        case .some(let opcode) where RDBItemDecoder.isKey(opcode): return "read-key"
        default: return "read-type"
        }
    }
}

/// Returns the name that redis-check-rdb gives a type.
private func typeName(_ type: UInt8) -> String {
    let names = [
        "string", "list-linked", "set-hashtable", "zset-v1", "hash-hashtable", "zset-v2", "module-value", "", "",
        "hash-zipmap", "list-ziplist", "set-intset", "zset-ziplist", "hash-ziplist", "quicklist", "stream",
        "hash-listpack", "zset-listpack", "quicklist-v2",
    ]
    return Int(type) < names.count ? names[Int(type)] : "unknown"
}
