// The commands of a run, sorted by their shards, and the way from the shards' replies to the client's replies.

internal import ApusCluster
package import ApusCommands
internal import ApusEngine
package import ApusProtocol

package struct RunLayout {
    struct Part {
        let node: NodeID
        /// The slot of the command's first key.
        let slot: Int
        var commands: [ShardCommand] = []
        var byteCount = 0
    }

    /// A command, or one shard's share of it.
    private struct Piece {
        let part: Int
        /// The numbers of its keys in `keyNumbers`, if the command was split.
        var keys = 0..<0
    }

    private struct Entry {
        /// Kept alive by the command table.
        @safe unowned(unsafe) let command: Command
        let pieces: Range<Int>
    }

    let database: Int
    private(set) var parts: [Part] = []
    private let topology: Topology
    private var owners: [NodeIndex] = []
    private var entries: [Entry] = []
    private var pieces: [Piece] = []
    private var keyNumbers: [Int] = []
    private let scratch = ArgumentVector(capacity: 16)
    private var splitter = KeySplitter<(number: Int, slot: Int)>()

    package init(in database: Int, _ topology: Topology) { (self.database, self.topology) = (database, topology) }

    package var commandCount: Int { entries.count }
    /// The memory of the commands.
    package var byteCount: Int { parts.reduce(0) { $0 + $1.byteCount } }

    /// Appends a command that `fitsRun`, can be split if it has several keys, and whose slots all have an owner.
    package mutating func add(_ command: Command, _ arguments: Arguments) {
        let start = pieces.count
        if command.keyRange.isSingle {
            pieces.append(
                Piece(
                    part: add(
                        OwnedArguments(copying: arguments),
                        to: topology.placement.slot(of: arguments[command.keyRange.first], in: database)
                    )
                )
            )
        } else {
            split(command, arguments)
        }
        entries.append(Entry(command: command, pieces: start..<pieces.count))
    }

    private mutating func split(_ command: Command, _ arguments: Arguments) {
        guard let layout = KeyLayout(command, arguments) else { preconditionFailure("the command cannot be split") }
        let map = topology.map
        let placement = topology.placement
        splitter.begin(
            (0..<layout.count).lazy.map { [database] in
                ($0, placement.slot(of: arguments[layout.position(ofKey: $0)], in: database))
            }
        )
        while splitter.nextPart(areTogether: { map.owner(of: $0.slot) == map.owner(of: $1.slot) }) {
            let start = keyNumbers.count
            for key in splitter.part { keyNumbers.append(key.number) }
            let own = layout.words(arguments, keys: keyNumbers[start...], using: scratch)
            pieces.append(Piece(part: add(own, to: splitter.part[0].slot), keys: start..<keyNumbers.count))
        }
    }

    /// Returns the index of the part.
    private mutating func add(_ words: OwnedArguments, to slot: Int) -> Int {
        guard let owner = topology.map.owner(of: slot) else { preconditionFailure("the slot has no owner") }
        let index = owners.firstIndex(of: owner) ?? owners.count
        if index == owners.count {
            guard let node = topology.owner(of: slot) else { preconditionFailure("the owner is no member") }
            owners.append(owner)
            parts.append(Part(node: node, slot: slot))
        }
        parts[index].commands.append(ShardCommand(index: entries.count, database: database, words: words))
        parts[index].byteCount += RunBudget.byteCount(of: words)
        return index
    }

    // MARK: Replies

    /// Writes the replies to the commands before `end`, and returns their number. It leaves out the lost reads at the end,
    /// because the order allows to repeat them.
    ///
    /// - Parameters:
    ///   - arrays: the replies of each part; empty if they are lost.
    ///   - writeLoss: writes the error for a command whose reply is lost.
    func writeReplies(
        _ arrays: [[UInt8]],
        before end: Int,
        to output: ReplyBuffer,
        _ shard: ShardAccess,
        writeLoss: (Command) -> Void
    ) -> Int {
        arrays.withEachBytes { arrays in
            var replies = zip(arrays, parts).map { array, part -> ArraySlice<Bytes>? in
                let elements = array.isEmpty ? [] : array.elements
                return elements.count == part.commands.count { $0.index < end } ? elements[...] : nil
            }
            let isLost = replies.map { $0 == nil }
            func hasLost(_ entry: Entry) -> Bool { pieces[entry.pieces].contains { isLost[$0.part] } }
            let count = (entries[..<end].lastIndex { $0.command.mayChangeAnything || !hasLost($0) } ?? -1) + 1
            var merger = ReplyMerger()
            for entry in entries[..<count] {
                let start = output.count
                merger.begin()
                for piece in pieces[entry.pieces] {
                    if let reply = replies[piece.part]?.removeFirst() {
                        merger.add(reply, keys: keyNumbers[piece.keys])
                    }
                }
                if hasLost(entry) { writeLoss(entry.command) } else { merger.write(for: entry.command, to: output) }
                shard.count(forwarded: entry.command, reply: output.unsent[start..<output.count])
            }
            return count
        }
    }
}
