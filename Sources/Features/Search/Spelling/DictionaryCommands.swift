// The commands that change and list dictionaries.
//
// With several shards, the entry node sends a change to all of them, and lists the words that any of them has.

internal import ApusCluster
public import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusScatterGather

extension Feature {
    public static let dictionaries = Feature(commands: DictionaryCommands.all, valueTypes: [], state: Dictionaries.self)
}

enum DictionaryCommands {
    static let all = adding + removing + [dump]

    /// The last word of a command that the entry node sends. A shard answers it with an array.
    private static let mark: [UInt8] = [0] + Array("SHARD")

    private static let adding = changing("ft.dictadd", "Adds words to a dictionary.", flags: .denyoom) {
        $0.formUnion($1)
    }
    private static let removing = changing("ft.dictdel", "Removes words from a dictionary.") { $0.subtract($1) }

    /// Returns the command for clients, and the one that the nodes of Redis send to each other.
    private static func changing(
        _ name: String,
        _ summary: String,
        flags: CommandFlags = [],
        _ change: @escaping @Sendable (inout Set<[UInt8]>, [[UInt8]]) -> Void
    ) -> [Command] {
        ["", "_"].map { prefix in
            Command(
                prefix + name,
                summary,
                arity: .atLeast(3),
                flags: flags.union(.write),
                routing: .shards(.minimum),
                group: .search,
                since: "1.4.0",
                status: prefix.isEmpty ? .current : .system,
                complexity: "O(N) where N is the number of words in the request",
                scope: .everything,
                syntax: "<dictionary> <word>..."
            ) { call in
                let isMarked = isMarked(call)
                let words = OptionReader(call, from: 2).remainingWords.dropLast(isMarked ? 1 : 0).filter { !$0.isEmpty }
                if prefix.isEmpty, !words.isEmpty, needsAllShards(call) {
                    return askAllShards(call) { counts, reply in
                        reply.integer(counts.map { Value.text($0).integer }.max() ?? 0)
                    }
                }
                let count = call.executor.core.dictionaries.change(call.arguments[1].array) { change(&$0, words) }
                if count > 0 { call.noteChange() }
                guard isMarked else { return call.reply.integer(count) }
                call.propagateNothingElse()
                if count > 0 { call.effects?.add(call.arguments.arrays.dropLast(), in: call.database) }
                call.reply.array(1)
                call.reply.bulk(Int64(count))
            }
        }
    }

    private static let dump = Command(
        "ft.dictdump",
        "Returns the words of a dictionary.",
        arity: .atLeast(2),
        flags: .readonly,
        group: .search,
        since: "1.4.0",
        complexity: "O(N log N) where N is the number of words",
        scope: .nothing,
        syntax: "<dictionary>"
    ) { call throws(CommandError) in
        guard call.arguments.count == 2 || isMarked(call) else { throw .syntax }
        func write(_ words: Set<[UInt8]>, to reply: ReplyBuffer, isArray: Bool = false) {
            if isArray { reply.array(words.count) } else { reply.set(words.count) }
            for word in words.inOrder { reply.bulk(word) }
        }
        guard !needsAllShards(call) else { return askAllShards(call) { write(Set($0), to: $1) } }
        write(
            call.executor.core.dictionaries.contents[call.arguments[1].array] ?? [],
            to: call.reply,
            isArray: isMarked(call)
        )
    }

    // MARK: Several shards

    private static func isMarked(_ call: Call) -> Bool {
        call.executor.session?.router?.servesAnotherNode == true && call.arguments.count > 2
            && call.arguments[call.arguments.count - 1].array == mark
    }

    /// False if the other shards cannot be asked. The command then concerns only this one.
    private static func needsAllShards(_ call: Call) -> Bool {
        let executor = call.executor
        return !executor.isReplaying && !executor.isInTransaction && !executor.isInScript
            && executor.slotMap?.supports(.fullSearch) == true && executor.session?.router?.servesAnotherNode != true
            && (try? ScatterGather.isNeeded(forSearch: call)) == true
    }

    /// - Parameter write: gets the elements of all answers.
    private static func askAllShards(_ call: Call, _ write: @escaping ([[UInt8]], ReplyBuffer) -> Void) {
        let (words, deferredReply) = (call.arguments.arrays + [mark], DeferredReply(call))
        let client = UnsafeTransfer((session: call.session, write: write))
        // The gateway must not work while a command has locked the partitions.
        call.executor.core.post(
            .perform { executor in
                executor.featureHost?.ask(.shards, words, for: client.value.session) { answer in
                    deferredReply.send { reply in
                        guard answer.first == UInt8(ascii: "*") else { return answer.withBytes(reply.append) }
                        client.value.write(answer.withBytes { $0.elements.map(\.string.array) }, reply)
                    }
                }
            },
            to: call.executor.index
        )
    }
}

extension Core {
    var dictionaries: Dictionaries {
        for case let dictionaries as Dictionaries in featureStates { return dictionaries }
        preconditionFailure("the commands of dictionaries come with their state")
    }
}
