// The commands that change and list dictionaries.

public import ApusCommands
internal import ApusEngine
internal import ApusProtocol

extension Feature {
    public static let dictionaries = Feature(commands: DictionaryCommands.all, valueTypes: [], state: Dictionaries.self)
}

enum DictionaryCommands {
    static let all = adding + removing + [dump]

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
                let words = OptionReader(call, from: 2).remainingWords.filter { !$0.isEmpty }
                let count = call.dictionaries.change(call.arguments[1].array) { change(&$0, words) }
                if count > 0 { call.noteChange() }
                call.reply.integer(count)
            }
        }
    }

    private static let dump = Command(
        "ft.dictdump",
        "Returns the words of a dictionary.",
        arity: .exactly(2),
        flags: .readonly,
        group: .search,
        since: "1.4.0",
        complexity: "O(N log N) where N is the number of words",
        scope: .nothing,
        syntax: "<dictionary>"
    ) { call in
        let words = call.dictionaries.words(in: call.arguments[1].array)
        call.reply.set(words.count)
        for word in words { call.reply.bulk(word) }
    }
}

extension Call {
    fileprivate var dictionaries: Dictionaries {
        for case let dictionaries as Dictionaries in executor.core.featureStates { return dictionaries }
        preconditionFailure("the commands of dictionaries come with their state")
    }
}
