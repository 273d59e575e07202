// The messages of a scatter-gather between nodes. Their contents belong to the feature.

internal import ApusCluster
package import ApusCommands
internal import ApusEngine
internal import ApusProtocol

/// It follows the words of the client's command, after the word `_SHARD`.
package struct ScatterRequest: Sendable {
    private static let mark = Array("_SHARD".utf8)

    package let content: [UInt8]
    /// If there are any, the node answers only for the keys of these slots that it has got from their owners.
    var openSlots = SlotSet()
    /// The keys in `openSlots` that their owners have counted.
    var openKeys: [[UInt8]] = []

    /// Whether the node has answered for its own slots already.
    package var isSupplement: Bool { !openSlots.isEmpty }

    var words: [[UInt8]] { [Self.mark, ([content, openSlots.packed] + openKeys).packed] }

    /// Whether the call comes from another node. No other can have a request.
    package static func mayFollow(_ call: Call) -> Bool { call.executor.session?.router?.servesAnotherNode == true }

    /// Removes the request from the words of a call; nil if the call is a client's own.
    package static func take(from words: inout [[UInt8]], _ call: Call) throws -> ScatterRequest? {
        guard mayFollow(call), words.count >= 4, words[words.count - 2] == mark else { return nil }
        let parts = try [[UInt8]](packed: words[words.count - 1], leastCount: 2)
        words.removeLast(2)
        return ScatterRequest(content: parts[0], openSlots: SlotSet(packed: parts[1]), openKeys: Array(parts[2...]))
    }

    /// Replies for a node that has nothing to add. A replica has no keys of open slots, and may be behind.
    package func isDismissed(_ call: Call) -> Bool {
        guard isSupplement, call.executor.slotMap?.isPrimary != true else { return false }
        call.reply.array(0)
        return true
    }
}

struct ScatterReply {
    let content: [UInt8]
    /// The slots that it answers for.
    let slots: SlotSet
    /// Those among `slots` whose keys are moving one by one, and the keys that the node still has in them.
    let openSlots: SlotSet
    let openKeys: [[UInt8]]

    func write(to reply: ReplyBuffer) {
        reply.array(1)
        ([content, slots.packed, openSlots.packed] + openKeys).packed.withBytes { reply.bulk($0) }
    }

    /// Reads an array of strings, or throws the error that the reply is.
    static func all(in reply: Bytes) throws -> [ScatterReply] {
        guard !reply.begins(with: "-") else { throw TextError(reply.headLine.text) }
        let elements = reply.elements
        guard reply.begins(with: "*"), elements.count == reply.headNumber, elements.allSatisfy({ $0.begins(with: "$") })
        else { throw TextError.malformed }
        return try elements.map { element in
            let parts = try [[UInt8]](packed: element.string.array, leastCount: 3)
            return ScatterReply(
                content: parts[0],
                slots: SlotSet(packed: parts[1]),
                openSlots: SlotSet(packed: parts[2]),
                openKeys: Array(parts[3...])
            )
        }
    }
}

extension [[UInt8]] {
    /// Each string after its length, which has 8 bytes.
    package var packed: [UInt8] {
        var writer = WireWriter(capacity: reduce(0) { $0 + 8 + $1.count })
        for string in self {
            writer.fixed(UInt64(string.count), .littleEndian)
            writer.raw(string)
        }
        return writer.bytes
    }

    package init(packed: [UInt8], leastCount: Int = 0) throws {
        let strings = try? WireReader.reading(packed) { reader in
            var strings: [[UInt8]] = []
            while !reader.isAtEnd {
                let count = Int(clamping: try reader.fixed(.littleEndian))
                strings.append(try reader.raw(count: count).array)
            }
            return strings
        }
        guard let strings, strings.count >= leastCount else { throw TextError.malformed }
        self = strings
    }
}

extension SlotSet {
    fileprivate var packed: [UInt8] {
        var bitmap: [UInt8] = []
        if !isEmpty { appendBitmap(to: &bitmap) }
        return bitmap
    }

    fileprivate init(packed: [UInt8]) {
        self = packed.count == SlotSet.byteCount ? SlotSet(bitmap: packed[...]) : SlotSet()
    }
}
