// The bytes of shared entries, in messages and in the file.
//
//     number   8 bytes, big-endian         key       kind (1 byte), text
//     text     number, so many bytes       version   counter, node id (40 digits), checksum
//     list     number, so many items       entry     key, version, 0 for a tombstone or 1 and a text

internal import ApusCluster

struct SharedWriter {
    var bytes: [UInt8] = []

    mutating func write(_ number: UInt64) {
        for shift in stride(from: 56, through: 0, by: -8) { bytes.append(UInt8(truncatingIfNeeded: number >> shift)) }
    }

    mutating func write(_ truth: Bool) { bytes.append(truth ? 1 : 0) }

    mutating func write(optional text: [UInt8]?) {
        write(text != nil)
        if let text { write(text: text) }
    }

    mutating func write(_ entries: [SharedEntry]) {
        write(UInt64(entries.count))
        for entry in entries {
            write(entry.key, entry.version)
            write(optional: entry.value)
        }
    }

    mutating func write(_ versions: [SharedKey: SharedVersion]) {
        write(UInt64(versions.count))
        for (key, version) in versions.sorted(by: { $0.key < $1.key }) { write(key, version) }
    }

    private mutating func write(text: [UInt8]) {
        write(UInt64(text.count))
        bytes += text
    }

    private mutating func write(_ key: SharedKey, _ version: SharedVersion) {
        bytes.append(key.kind.rawValue)
        write(text: key.name)
        write(version.counter)
        version.node.appendDigits(to: &bytes)
        write(version.checksum)
    }
}

/// Checks each length against the remaining bytes, so that a wrong one allocates nothing.
struct SharedReader {
    struct Malformed: Error {}

    var rest: ArraySlice<UInt8>

    mutating func number() throws(Malformed) -> UInt64 { try take(8).reduce(0) { $0 << 8 | UInt64($1) } }

    mutating func truth() throws(Malformed) -> Bool {
        guard let byte = rest.popFirst(), byte <= 1 else { throw Malformed() }
        return byte == 1
    }

    mutating func optionalText() throws(Malformed) -> [UInt8]? {
        try truth() ? try text(upTo: SharedTable.changeByteLimit) : nil
    }

    mutating func entries() throws(Malformed) -> [SharedEntry] {
        var entries: [SharedEntry] = []
        for _ in 0..<(try number()) {
            let (key, version) = (try key(), try version())
            let entry = SharedEntry(key, value: try optionalText(), counter: version.counter, node: version.node)
            guard entry.version == version else { throw Malformed() }
            entries.append(entry)
        }
        return entries
    }

    mutating func versions() throws(Malformed) -> [SharedKey: SharedVersion] {
        var versions: [SharedKey: SharedVersion] = [:]
        for _ in 0..<(try number()) {
            let key = try key()
            versions[key] = try version()
        }
        return versions
    }

    private mutating func key() throws(Malformed) -> SharedKey {
        guard let kind = rest.popFirst() else { throw Malformed() }
        return SharedKey(SharedKey.Kind(rawValue: kind), try text(upTo: SharedTable.nameByteLimit))
    }

    private mutating func version() throws(Malformed) -> SharedVersion {
        let counter = try number()
        guard let node = NodeID(digits: try take(NodeID.textLength)) else { throw Malformed() }
        return SharedVersion(counter: counter, node: node, checksum: try number())
    }

    private mutating func text(upTo limit: Int) throws(Malformed) -> [UInt8] {
        guard let count = Int(exactly: try number()), count <= limit else { throw Malformed() }
        return Array(try take(count))
    }

    private mutating func take(_ count: Int) throws(Malformed) -> ArraySlice<UInt8> {
        guard count <= rest.count else { throw Malformed() }
        defer { rest = rest.dropFirst(count) }
        return rest.prefix(count)
    }
}
