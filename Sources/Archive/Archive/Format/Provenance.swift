// The part of a note in which the writer records whose data a timeline has, and why it has its slots.
//
//     shard   beginning [position]   (cause, move, source shard, slots) …
//
// A reader takes a beginning that it does not know for other data, and such a cause for an assignment. Both are breaks.

package import ApusCluster
internal import ApusProtocol

/// Why a timeline has begun.
package enum Beginning: Equatable, Sendable {
    /// A restart or a promotion has found the data of this position.
    case continues(DataPosition)
    /// The data continue this position, but have changes that no log has.
    case changedOutsideLog(after: DataPosition)
    /// The node has started without keys.
    case empty
    /// The data have no position in this archive, as those of a foreign file or of another shard.
    case otherData
    /// Another writer had fenced the timeline before, and the node has taken the archive back.
    case adopted
    /// A note of version 1.2 or 1.3 does not tell. No writer records this.
    case unrecorded

    /// The position from which the data come.
    package var position: DataPosition? {
        switch self {
        case .continues(let position), .changedOutsideLog(let position): position
        case .empty, .otherData, .adopted, .unrecorded: nil
        }
    }
}

package struct Provenance: Equatable, Sendable {
    /// Nil outside a cluster.
    package var shard: ShardID?
    package var beginning: Beginning
    /// The events explain each slot that the note owns, and that the note before has not owned. A slot that is `kept` may
    /// have a second event: the event by which the shard has got it, in case a crash has prevented its note.
    package var events: [SlotEvent]

    package init(shard: ShardID?, beginning: Beginning, events: [SlotEvent] = []) {
        (self.shard, self.beginning, self.events) = (shard, beginning, events)
    }

    /// Returns the slots of the events that pass a test.
    package func slots(where isChosen: (SlotEvent.Cause) -> Bool) -> SlotSet {
        events.reduce(into: SlotSet()) { if isChosen($1.cause) { $0.formUnion($1.slots) } }
    }

    // MARK: Bytes

    init(_ bytes: Bytes) throws {
        var reader = WireReader(bytes)
        shard = try reader.shard()
        let kind = try reader.varint()
        let position = try DataPosition(shard: reader.shard(), timeline: reader.varint(), offset: reader.offset())
        beginning =
            switch kind {
            case 0: .continues(position)
            case 1: .changedOutsideLog(after: position)
            case 2: .empty
            case 4: .adopted
            default: .otherData
            }
        events = try reader.list { reader in
            let (kind, move, source) = (try reader.varint(), try reader.varint(), try reader.shard())
            let causes: [SlotEvent.Cause] = [.gave(move), .took(move, from: source), .assigned, .recovered, .kept]
            return SlotEvent(try reader.slots(), kind < causes.count ? causes[Int(kind)] : .assigned)
        }
    }

    var encoded: [UInt8] {
        var writer = WireWriter()
        let kind =
            switch beginning {
            case .continues: 0
            case .changedOutsideLog: 1
            case .empty: 2
            case .otherData, .unrecorded: 3
            case .adopted: 4
            }
        let position = beginning.position ?? DataPosition()
        writer.shard(shard)
        writer.number(kind)
        writer.shard(position.shard)
        writer.varint(position.timeline)
        writer.numbers(position.offset)
        writer.list(events) { writer, event in
            let kind =
                switch event.cause {
                case .gave: 0
                case .took: 1
                case .assigned: 2
                case .recovered: 3
                case .kept: 4
                }
            writer.number(kind)
            writer.varint(event.cause.move)
            writer.shard(event.cause.source)
            writer.slots(event.slots)
        }
        return writer.bytes
    }
}

extension SlotEvent.Cause {
    /// The shard from which the slots have come with their keys.
    package var source: ShardID? { if case .took(_, let source) = self { source } else { nil } }
}

extension WireReader {
    fileprivate mutating func shard() throws(MalformedMessage) -> ShardID? {
        NodeID(try string().text).map(ShardID.init)
    }
}

extension WireWriter {
    fileprivate mutating func shard(_ shard: ShardID?) { text(shard?.description ?? "") }
}
