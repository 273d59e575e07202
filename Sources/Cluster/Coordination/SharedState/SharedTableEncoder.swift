// Makes the file of a `SharedTable` again and again, and encodes only the entries that have changed.

internal import ApusProtocol

package struct SharedTableEncoder: Sendable {
    private var digest: UInt64 = 0
    /// The entries, in any order.
    private var body: [UInt8] = []
    private var places: [SharedKey: Int] = [:]
    private var ends: [Int] = []

    package init() {}

    /// Like `table.file`, but for the order of the entries.
    package mutating func file(of table: SharedTable) -> [UInt8] {
        let changed = table.entries(since: digest)
        if changed == nil { self = SharedTableEncoder() }
        for entry in changed ?? table.entries { store(entry) }
        digest = table.digest
        assert(ends.count == table.count && ends.last ?? 0 == body.count)
        return SharedTable.file { writer in
            writer.fixed(UInt64(ends.count), .bigEndian)
            writer.raw(body)
        }
    }

    private mutating func store(_ entry: SharedEntry) {
        var writer = WireWriter()
        writer.write(entry)
        guard let place = places[entry.key] else {
            places[entry.key] = ends.count
            body += writer.bytes
            return ends.append(body.count)
        }
        let former = (place == 0 ? 0 : ends[place - 1])..<ends[place]
        body.replaceSubrange(former, with: writer.bytes)
        for index in place..<ends.count { ends[index] += writer.bytes.count - former.count }
    }
}
