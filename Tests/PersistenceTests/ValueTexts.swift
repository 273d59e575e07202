// Values as texts, so that a test can show what a file contains.

import ApusKeyspace
import ApusProtocol

/// The value of `entry` as text, with spaces between the elements of a collection. Long strings are shortened.
func valueText(of entry: Entry, in keyspace: Keyspace) -> String {
    var parts: [String] = []
    switch entry.type {
    case .string: return entry.string.withBytes { $0.shortText }
    case .list:
        let list = ListValue(entry: entry, keyspace: keyspace)
        list.forEach(in: 0..<list.count) { parts.append($0.withBytes { $0.shortText }) }
        list.checkInvariants()
    case .set:
        let set = SetValue(entry: entry, keyspace: keyspace)
        set.forEach { member in
            parts.append(member.withBytes { $0.shortText })
            return true
        }
        set.checkInvariants()
        parts.sort()
    case .sortedSet:
        let set = SortedSetValue(entry: entry, keyspace: keyspace)
        set.forEach { member, score in parts.append("\(member.withBytes { $0.shortText }):\(score)") }
        set.checkInvariants()
    case .hash:
        let hash = HashValue(entry: entry, keyspace: keyspace)
        hash.forEachWithExpiry { field, value, expiry in
            let time = expiry.map { "@\($0)" } ?? ""
            parts.append("\(field.withBytes { $0.shortText })=\(value.withBytes { $0.shortText })\(time)")
        }
        hash.checkInvariants()
        parts.sort()
    case .boxed: return entry.typeName.description
    case .stream: parts = texts(of: StreamValue(entry: entry, keyspace: keyspace))
    }
    return parts.joined(separator: " ")
}

private func texts(of stream: StreamValue) -> [String] {
    var parts: [String] = []
    stream.forEach { entry in
        entry.forEachField { field, value in
            parts.append("\(entry.id.text):\(field.withBytes { $0.text })=\(value.withBytes { $0.text })")
        }
        return true
    }
    let state = stream.state
    parts.append("last=\(state.lastID.text) deleted=\(state.maxDeletedID.text) added=\(state.entriesAdded)")
    stream.forEachGroup { group in
        parts.append("group=\(group.name.text)@\(group.lastID.text)")
        group.forEachConsumer { consumer in
            group.forEachPending(of: consumer) { pending in
                parts.append("\(consumer.name.text)<\(pending.id.text)×\(pending.deliveryCount)")
                return true
            }
        }
        group.forEachReleased { parts.append("released<\($0.id.text)×\($0.deliveryCount)") }
    }
    stream.checkInvariants()
    return parts
}

extension Bytes {
    /// The bytes as text. Of a long text, only the beginning and the length.
    fileprivate var shortText: String { count <= 40 ? text : "\(self[0..<3].text)…\(count)" }
}

extension StreamID {
    fileprivate var text: String { "\(milliseconds)-\(sequence)" }
}
