// Joins the replies to the parts of a split command, as its routing declares.

package import ApusCommands
public import ApusProtocol

/// It keeps its arrays, so that MGET allocates nothing. Memory: borrows the replies until the next `begin`.
@usableFromInline
package struct ReplyMerger {
    @usableFromInline var replies: [Bytes] = []
    /// The numbers of the keys of all parts, and where those of each part end.
    @usableFromInline var keys: [Int] = []
    @usableFromInline var ends: [Int] = []
    private var elements: [Bytes] = []

    package init() {}

    package var firstError: Bytes? { replies.first(where: \.isError) }
    package var hasSuccess: Bool { replies.contains { !$0.isError } }

    package mutating func begin() {
        replies.removeAll(keepingCapacity: true)
        keys.removeAll(keepingCapacity: true)
        ends.removeAll(keepingCapacity: true)
    }

    /// - Parameter numbers: the places of the part's keys among those of the command.
    @inlinable
    package mutating func add(_ reply: Bytes, keys numbers: some Sequence<Int>) {
        replies.append(reply)
        keys.append(contentsOf: numbers)
        ends.append(keys.count)
    }

    /// - Parameter keyNames: all keys of the command. Only XREAD and XREADGROUP need them.
    package mutating func write(
        for command: Command,
        keyNames: @autoclosure () -> [[UInt8]] = [],
        to output: ReplyBuffer
    ) {
        defer { if keys.capacity > 4096 { self = Self() } }
        guard replies.count > 1 else { return output.append(replies[0]) }
        switch command.routing {
        case .allReady:
            // Entries that XREADGROUP has taken must reach the client, even if another shard lacks the group.
            let found = replies.filter { !$0.isError && !$0.isNull }
            guard !found.isEmpty, firstError == nil || command.mayChangeAnything else {
                return output.append(firstError ?? replies[0])
            }
            ReplyMerge.writeStreams(found, named: keyNames(), to: output)
        case .split(.inKeyOrder) where firstError == nil: writeInKeyOrder(to: output)
        case .split(let merge), .shards(let merge): merge.write(replies, to: output)
        default: ReplyMerge.agreement.write(replies, to: output)
        }
    }

    private mutating func writeInKeyOrder(to output: ReplyBuffer) {
        assert(keys.sorted().elementsEqual(keys.indices), "each key is in one part")
        defer { elements.removeAll(keepingCapacity: true) }
        elements.append(contentsOf: repeatElement(replies[0][0..<0], count: keys.count))
        for part in replies.indices {
            var places = (part > 0 ? ends[part - 1] : 0)..<ends[part]
            replies[part].forEachElement { if let place = places.popFirst() { elements[keys[place]] = $0 } }
        }
        output.array(elements.count)
        for element in elements { if element.isEmpty { output.null() } else { output.append(element) } }
    }
}
