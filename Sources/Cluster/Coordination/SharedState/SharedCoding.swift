// The bytes of shared entries, in messages and in the file.
//
//     number   8 bytes, big-endian         key       kind (1 byte), text
//     text     number, so many bytes       version   counter, node id (40 digits), checksum
//     list     number, so many items       entry     key, version, 0 for a tombstone or 1 and a text

internal import ApusCluster
internal import ApusProtocol

extension WireWriter {
    mutating func write(optional text: [UInt8]?) {
        flag(text != nil)
        if let text { write(text: text) }
    }

    mutating func write(_ entries: [SharedEntry]) {
        fixed(UInt64(entries.count), .bigEndian)
        for entry in entries { write(entry) }
    }

    mutating func write(_ entry: SharedEntry) {
        write(entry.key, entry.version)
        write(optional: entry.value)
    }

    mutating func write(_ versions: [SharedKey: SharedVersion]) {
        fixed(UInt64(versions.count), .bigEndian)
        for (key, version) in versions.sorted(by: { $0.key < $1.key }) { write(key, version) }
    }

    private mutating func write(text: [UInt8]) {
        fixed(UInt64(text.count), .bigEndian)
        raw(text)
    }

    private mutating func write(_ key: SharedKey, _ version: SharedVersion) {
        byte(key.kind.rawValue)
        write(text: key.name)
        fixed(version.counter, .bigEndian)
        raw(Array(version.node.description.utf8))
        fixed(version.checksum, .bigEndian)
    }
}

extension WireReader {
    mutating func optionalText() throws(MalformedMessage) -> [UInt8]? {
        try flag() ? try text(upTo: SharedTable.changeByteLimit) : nil
    }

    mutating func entries() throws(MalformedMessage) -> [SharedEntry] {
        var entries: [SharedEntry] = []
        for _ in 0..<(try fixed(.bigEndian)) {
            let (key, version) = (try key(), try version())
            let entry = SharedEntry(key, value: try optionalText(), counter: version.counter, node: version.node)
            guard entry.version == version else { throw MalformedMessage() }
            entries.append(entry)
        }
        return entries
    }

    mutating func versions() throws(MalformedMessage) -> [SharedKey: SharedVersion] {
        var versions: [SharedKey: SharedVersion] = [:]
        for _ in 0..<(try fixed(.bigEndian)) {
            let key = try key()
            versions[key] = try version()
        }
        return versions
    }

    private mutating func key() throws(MalformedMessage) -> SharedKey {
        let kind = try byte()
        return SharedKey(SharedKey.Kind(rawValue: kind), try text(upTo: SharedTable.nameByteLimit))
    }

    private mutating func version() throws(MalformedMessage) -> SharedVersion {
        let counter = try fixed(.bigEndian)
        guard let node = NodeID(digits: try raw(count: NodeID.textLength).array) else { throw MalformedMessage() }
        return SharedVersion(counter: counter, node: node, checksum: try fixed(.bigEndian))
    }

    private mutating func text(upTo limit: Int) throws(MalformedMessage) -> [UInt8] {
        guard let count = Int(exactly: try fixed(.bigEndian)), count <= limit else { throw MalformedMessage() }
        return try raw(count: count).array
    }
}
