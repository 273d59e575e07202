// The search indexes and dictionaries of a snapshot, as the commands that create them.

internal import ApusLink

struct Definitions: Sendable {
    struct Index: Sendable {
        /// The first creates the index, and the others add its aliases and synonyms.
        fileprivate(set) var commands: [Request]

        var name: [UInt8] { commands[0].words[1] }
        var aliases: [[UInt8]] { commands.filter { $0.words[0] == "FT.ALIASUPDATE".requestBytes }.map { $0.words[1] } }
        var title: String { "the index \(Key(database: 0, name: name))" }
        var isTemporary: Bool { commands[0].words.dropFirst(2).contains("TEMPORARY".requestBytes) }
        var prefixes: ArraySlice<[UInt8]> { commands[0].words[prefixPlaces] }

        /// The places of the prefixes in the first command.
        private var prefixPlaces: Range<Int> {
            guard let option = commands[0].words.dropFirst(2).firstIndex(of: "PREFIX".requestBytes) else {
                return 0..<0
            }
            return option + 2..<option + 2 + (commands[0].number(at: option + 1) ?? 0)
        }

        /// The commands for a copy under another name, which covers no key and has no alias.
        func commands(forTrialNamed name: [UInt8]) -> [Request] {
            var copy = commands.filter { $0.words[0] != "FT.ALIASUPDATE".requestBytes }
            for place in copy.indices { copy[place].words[1] = name }
            for place in prefixPlaces { copy[0].words[place] = name + copy[0].words[place] }
            copy[0].words.insert("SKIPINITIALSCAN".requestBytes, at: 2)
            return copy
        }

        func isMade(by others: [Request]) -> Bool { Set(commands.map(\.words)) == Set(others.map(\.words)) }
    }

    private(set) var indexes: [Index] = []
    private(set) var dictionaries: [Request] = []
    /// An index that two shards define in different ways.
    private var disputed: Index?

    var isEmpty: Bool { indexes.isEmpty && dictionaries.isEmpty }

    mutating func add(_ commands: [Request]) {
        for command in commands {
            switch command.words[0] {
            case "FT._CREATEIFNX".requestBytes: indexes.append(Index(commands: [command]))
            case "FT.DICTADD".requestBytes: dictionaries.append(command)
            default: indexes[indexes.count - 1].commands.append(command)
            }
        }
    }

    /// Adds those of another shard.
    mutating func merge(_ other: Definitions) {
        let known = Dictionary(indexes.map { ($0.name, $0) }) { $1 }
        indexes += other.indexes.filter { known[$0.name] == nil }
        dictionaries += other.dictionaries.filter { new in !dictionaries.contains { $0.words == new.words } }
        disputed = disputed ?? other.indexes.first { known[$0.name]?.isMade(by: $0.commands) == false }
    }

    func requireAgreement() throws {
        var names = Set(indexes.map(\.name))
        for alias in indexes.flatMap(\.aliases) where !names.insert(alias).inserted {
            throw AdminError("In the source, the name \(Key(database: 0, name: alias)) stands for two indexes.")
        }
        guard let disputed else { return }
        throw AdminError("The shards of the source have different definitions of \(disputed.title).")
    }
}
