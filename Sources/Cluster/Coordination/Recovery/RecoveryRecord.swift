// The traces of a disaster. They are shared entries, so they outlast restarts and failovers, and reach the archive.
//
//     blank <node>          (no value)
//     loss <node> <time>    <Unix milliseconds> <slots>
//     quorum <node>         <replicas>

package import ApusCluster

package enum RecoveryRecord {
    /// Exists from a start without data files until the node has copied a primary, or serves its slots empty.
    package static func blankKey(of node: NodeID) -> SharedKey { key("blank \(node)") }

    /// Exists while this primary has a lower write quorum than its configuration.
    package static func quorumKey(of node: NodeID) -> SharedKey { key("quorum \(node)") }

    package static func key(_ name: String) -> SharedKey { SharedKey(.recovery, Array(name.utf8)) }
}

/// A primary has gone on without the keys of these slots.
package struct DataLoss: Equatable, Sendable {
    package let node: NodeID
    /// The archive has the lost keys up to this logical time.
    package let logicalTime: Int64
    package let unixMilliseconds: Int64
    package let slots: SlotSet

    package init(of slots: SlotSet, on node: NodeID, logicalTime: Int64, unixMilliseconds: Int64) {
        (self.slots, self.node, self.logicalTime, self.unixMilliseconds) = (slots, node, logicalTime, unixMilliseconds)
    }

    /// Returns nil for another record.
    package init?(name: [UInt8], value: [UInt8]) {
        let words = String(decoding: name + [UInt8(ascii: " ")] + value, as: UTF8.self).split(separator: " ")
        guard words.count > 4, words[0] == "loss", let node = NodeID(words[1]) else { return nil }
        let times: [Int64] = words[2...3].compactMap { Int64($0) }
        guard times.count == 2, times.allSatisfy({ $0 > 0 && $0 < 1 << 48 }) else { return nil }
        var slots = SlotSet()
        for range in words[4...] {
            guard let more = SlotSet(range: range) else { return nil }
            slots.formUnion(more)
        }
        self.init(of: slots, on: node, logicalTime: times[0], unixMilliseconds: times[1])
    }

    package var key: SharedKey { RecoveryRecord.key("loss \(node) \(logicalTime)") }
    package var value: [UInt8] { Array("\(unixMilliseconds) \(slots)".utf8) }
}

extension SharedTable {
    /// The losses that no recovery has ended, the oldest first.
    package var dataLosses: [DataLoss] {
        values(of: .recovery).compactMap { name, value in value.flatMap { DataLoss(name: name, value: $0) } }
            .sorted { ($0.logicalTime, $0.node) < ($1.logicalTime, $1.node) }
    }

    package func loweredQuorum(of node: NodeID) -> Int? {
        self[RecoveryRecord.quorumKey(of: node)]?.value.flatMap { UInt16(String(decoding: $0, as: UTF8.self)) }
            .map(Int.init)
    }
}
