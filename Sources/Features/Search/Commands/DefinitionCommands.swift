// The commands that create, change and remove indexes.
//
// In a cluster with a secret, they change the shared state. Otherwise they change this node, and its replicas follow.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusScatterGather

enum DefinitionCommands {
    typealias Change = @Sendable (inout Definitions) throws -> Void
    /// Reads the arguments. `isLenient` is true if a change that was made already is no error.
    private typealias Parser = @Sendable (inout OptionReader, _ isLenient: Bool) throws -> Change

    private static let indexLimit = 4096

    static let all =
        [creating, altering, aliasing, realiasing, unaliasing, grouping].flatMap { $0 } + dropping + [
            dropDocuments, aliases, synonyms,
        ]

    private static let creating = family(
        ["ft.create", "ft._createifnx", "_ft._createifnx"],
        "Creates an index of hashes or JSON documents.",
        .atLeast(5),
        "<index> [<option>...] SCHEMA <field>...",
        grows: true,
        create
    )
    private static let altering = family(
        ["ft.alter", "ft._alterifnx", "_ft._alterifnx"],
        "Adds fields to an index.",
        .atLeast(5),
        "<index> [SKIPINITIALSCAN] SCHEMA ADD <field>...",
        grows: true,
        alter
    )
    private static let aliasing = family(
        ["ft.aliasadd", "ft._aliasaddifnx", "_ft._aliasaddifnx"],
        "Gives an index another name.",
        .exactly(3),
        "<alias> <index>",
        addAlias
    )
    private static let realiasing = family(
        ["ft.aliasupdate", "_ft.aliasupdate"],
        "Gives an index another name, which it may take from another index.",
        .exactly(3),
        "<alias> <index>",
        updateAlias
    )
    private static let unaliasing = family(
        ["ft.aliasdel", "ft._aliasdelifx", "_ft._aliasdelifx"],
        "Removes an alias.",
        .exactly(2),
        "<alias>",
        deleteAlias
    )
    private static let grouping = family(
        ["ft.synupdate", "_ft.synupdate"],
        "Adds words to a group of synonyms.",
        .atLeast(4),
        "<index> <group> [SKIPINITIALSCAN] <word>...",
        addSynonyms
    )
    private static let dropping =
        ["ft.dropindex", "ft._dropindexifx", "_ft._dropindexifx"].map { drop($0, isLenient: $0 != "ft.dropindex") }
        + ["ft.drop", "ft._dropifx", "_ft._dropifx"].map { oldDrop($0, isLenient: $0 != "ft.drop") }

    /// - Parameter names: the one for clients, and those under which Redis sends the command to its replicas.
    private static func family(
        _ names: [String],
        _ summary: String,
        _ arity: Command.Arity,
        _ syntax: String,
        grows: Bool = false,
        _ parse: @escaping Parser
    ) -> [Command] {
        names.map { name in
            let isLenient = name != names[0]
            return Command(
                name,
                isLenient ? "Like \(names[0].uppercased()), but no error if the change was made already." : summary,
                arity: arity,
                flags: grows ? [.write, .denyoom] : .write,
                traits: .changesDefinitions,
                group: .search,
                since: "1.0.0",
                status: isLenient ? .system : .current,
                scope: .everything,
                syntax: syntax,
                Command.reportingErrors { call in
                    var words = OptionReader(call, from: 1)
                    guard call.database == 0 || !grows else { throw SearchError("Cannot create index on db != 0") }
                    // An index that no query could use is refused.
                    if grows, !call.executor.isReplaying, try sharingHost(call) == nil {
                        _ = try ScatterGather.isNeeded(forSearch: call)
                    }
                    try apply(try parse(&words, isLenient || call.executor.isReplaying), call)
                }
            )
        }
    }

    /// Nil if the definitions belong to this node and its replicas.
    private static func sharingHost(_ call: Call) throws -> (any FeatureHost)? {
        guard !call.executor.isReplaying else { return nil }
        guard let host = call.executor.featureHost, host.sharesDefinitions else {
            // The gateway's variant of the command is no write.
            guard call.command.flags.contains(.write) else { throw SearchError.needsSecret("Search") }
            return nil
        }
        guard !call.executor.isInScript else {
            throw SearchError("ERR A script cannot change the indexes of a cluster")
        }
        return host
    }

    static func apply(_ change: @escaping Change, _ call: Call) throws {
        let change = call.executor.isReplaying ? change : checkingOptions(of: change, call)
        if let host = try sharingHost(call) { return share(change, call.catalog, host, DeferredReply(call)) }
        var definitions = call.catalog.definitions
        try change(&definitions)
        if !call.executor.isReplaying { try checkLimits(of: definitions, after: call.catalog.definitions) }
        try call.catalog.replace(with: definitions, call)
        call.noteChange()
        call.reply.ok()
    }

    /// Lets a client's change fail if a member lacks one of its options, or if it lets the user delete foreign keys.
    private static func checkingOptions(of change: @escaping Change, _ call: Call) -> Change {
        let hasOldMember = call.executor.slotMap?.supports(.fullSearch) == false
        let mayWrite = call.executor.keyFilter(writing: true)
        // Nodes and tools copy definitions as they are.
        let isCopy = call.command.name != "ft.create"
        return { definitions in
            let former = definitions
            try change(&definitions)
            for (name, definition) in definitions where definition.hasNewerOptions {
                guard !hasOldMember || former[name]?.hasNewerOptions == true else {
                    throw SearchError(
                        "ERR PHONETIC, GEOSHAPE, TEMPORARY and SVS-VAMANA need a newer Apus on all members"
                    )
                }
                guard definition.idleSeconds != nil, former[name] == nil else { continue }
                guard !definition.skipsInitialScan || isCopy else {
                    throw SearchError(
                        "ERR TEMPORARY cannot be combined with SKIPINITIALSCAN: after a restart, the index would "
                            + "contain the skipped keys, and delete them when it expires"
                    )
                }
                guard let mayWrite else { continue }
                // Only a pattern that leaves the end of a key open matches a random ending.
                let ending = (0..<Int.random(in: 32...64)).map { _ in UInt8.random(in: 0 ... .max) }
                guard definition.prefixes.allSatisfy({ $0.withBytes(mayWrite) && ($0 + ending).withBytes(mayWrite) })
                else {
                    throw SearchError(
                        "NOPERM TEMPORARY needs the right to write all keys of the index"
                    )
                }
            }
        }
    }

    private static func share(
        _ change: @escaping Change,
        _ catalog: Catalog,
        _ host: any FeatureHost,
        _ deferredReply: DeferredReply
    ) {
        let local = catalog.definitions
        host.share { shared in
            let former = local.filter { shared[$0.key] == nil }.merging(
                shared.filter { !$0.key.starts(with: IdleVotes.namePrefix) }.compactMapValues {
                    try? $0.map(Definition.init(encoded:))
                }
            ) { $1 }
            var (definitions, changes) = (former, SharedDefinitions())
            try change(&definitions)
            try checkLimits(of: definitions, after: former)
            for name in Set(former.keys).union(definitions.keys) where former[name] != definitions[name] {
                changes[name] = .some(try definitions[name].map { try Schema($0).definition.encoded })
            }
            return changes
        } then: { error in
            deferredReply.send { reply in if let error { reply.error(error) } else { reply.ok() } }
        }
    }

    private static func checkLimits(of definitions: Definitions, after former: Definitions) throws {
        guard definitions.count <= max(indexLimit, former.count) else {
            throw SearchError("ERR There are at most \(indexLimit) indexes")
        }
        for (name, definition) in definitions where definition != former[name] { try definition.checkLimits() }
    }

    // MARK: Changes

    private static let create: Parser = { words, isLenient in
        let definition = try Definition(&words)
        return { definitions in
            guard definitions[definition.name] == nil else {
                if isLenient { return } else { throw SearchError("Index already exists") }
            }
            definitions[definition.name] = definition
        }
    }

    private static let alter: Parser = { words, isLenient in
        let name = try words.word(for: "FT.ALTER")
        _ = words.take("SKIPINITIALSCAN")
        guard words.take("SCHEMA"), words.take("ADD") else { throw SearchError("ALTER must be followed by SCHEMA ADD") }
        let fields = words.remainingWords
        return { definitions in
            try definitions.edit(name) { definition in
                let known = definition.fields
                try OptionReader.reading(fields) { try definition.addFields(&$0) }
                guard isLenient else { return }
                definition.fields =
                    known
                    + definition.fields.dropFirst(known.count).filter { new in !known.contains { $0.name == new.name } }
            }
        }
    }

    private static let addAlias: Parser = { words, isLenient in
        let alias = words.next?.array ?? []
        let update = try updateAlias(&words, isLenient)
        return { definitions in
            guard definitions.owner(ofAlias: alias) != nil else { return try update(&definitions) }
            if !isLenient { throw SearchError("Alias already exists") }
        }
    }

    private static let updateAlias: Parser = { words, _ in
        let (alias, name) = (try words.word(for: "the alias"), try words.word(for: "the alias"))
        return { definitions in
            guard definitions[name] != nil else { throw SearchError("Unknown index name (or name is an alias itself)") }
            guard definitions[alias] == nil else { throw SearchError("Alias conflicts with an existing index name") }
            definitions.remove(alias: alias)
            definitions[name]?.aliases.append(alias)
        }
    }

    private static let deleteAlias: Parser = { words, isLenient in
        let alias = try words.word(for: "FT.ALIASDEL")
        return { definitions in
            guard isLenient || definitions.owner(ofAlias: alias) != nil else {
                throw SearchError("Alias does not exist")
            }
            definitions.remove(alias: alias)
        }
    }

    /// Queries expand their words, so synonyms need no scan.
    private static let addSynonyms: Parser = { words, _ in
        let (name, group) = (try words.word(for: "FT.SYNUPDATE"), try words.word(for: "FT.SYNUPDATE"))
        var added: [[UInt8]] = []
        _ = words.take("SKIPINITIALSCAN")
        while !words.isAtEnd { added.append(try words.word(for: "FT.SYNUPDATE").lowered) }
        return { [added] definitions in
            try definitions.edit(name) { definition in
                for word in added where definition.synonyms[word]?.contains(group) != true {
                    definition.synonyms[word, default: []].append(group)
                }
            }
        }
    }

    // MARK: Removal

    private static func drop(_ name: String, isLenient: Bool) -> Command {
        Command(
            name,
            isLenient
                ? "Like FT.DROPINDEX, but no error if the index is gone."
                : "Removes an index, and with DD the keys of its documents.",
            arity: .atLeast(2),
            flags: .write,
            traits: .changesDefinitions,
            group: .search,
            since: "2.0.0",
            status: isLenient ? .system : .current,
            complexity: "O(1), or with DD O(N) where N is the number of documents",
            categories: ["search", "dangerous"],
            scope: .allValues,
            syntax: "<index> [DD]",
            Command.reportingErrors { call in
                let isLenient = isLenient || call.executor.isReplaying
                let isTemporary = call.catalog.item(named: call.arguments[1].array)?.index.idleTimer != nil
                try drop(
                    call,
                    deletesKeys: try deletesKeys(call, byDefault: isTemporary && !isLenient),
                    isLenient: isLenient
                )
            }
        )
    }

    private static func oldDrop(_ name: String, isLenient: Bool) -> Command {
        Command(
            name,
            isLenient
                ? "Like FT.DROP, but no error if the index is gone."
                : "Removes an index, and without KEEPDOCS the keys of its documents.",
            arity: .atLeast(2),
            flags: .write,
            traits: .changesDefinitions,
            group: .search,
            since: "1.0.0",
            status: isLenient ? .system : .current,
            complexity: "O(N) where N is the number of documents",
            categories: ["search", "dangerous"],
            scope: .allValues,
            syntax: "<index> [KEEPDOCS]",
            Command.reportingErrors { call in
                let deletesKeys = try deletesKeys(call, byDefault: true)
                try drop(call, deletesKeys: deletesKeys, isLenient: isLenient || call.executor.isReplaying)
            }
        )
    }

    private static func deletesKeys(_ call: Call, byDefault: Bool) throws -> Bool {
        var words = OptionReader(call, from: 2)
        let isWanted = words.take("DD")
        // Redis adds the first word for its replicas, and sends them the removals of the keys.
        let isUnwanted = words.take("_FORCEKEEPDOCS") || !isWanted && words.take("KEEPDOCS")
        // redis-py 5 sends an empty word in place of an option.
        if !isWanted, words.next?.isEmpty == true { words.skip() }
        guard words.isAtEnd else { throw words.unknownArgument }
        return isWanted || byDefault && !isUnwanted
    }

    private static func drop(_ call: Call, deletesKeys: Bool, isLenient: Bool) throws {
        let given = call.arguments[1].array
        let change: Change = { definitions in
            if let name = definitions.name(of: given) {
                definitions[name] = nil
            } else if !isLenient {
                throw SearchError.unknownIndex
            }
        }
        let (host, catalog) = (try sharingHost(call), call.catalog)
        guard deletesKeys, catalog.item(named: given) != nil else {
            try apply(change, call)
            // A replica of Apus 1.1 lacks FT.DROP.
            if host == nil { call.propagate("FT.DROPINDEX", call.arguments[1]) }
            return
        }
        let deletion = Submission(
            type: DropDocumentsRequest.self,
            OwnedArguments([Array(dropDocuments.name), given]),
            user: call.userName
        )
        if let host {
            guard !call.executor.isInTransaction else {
                throw SearchError("ERR In a cluster, DD cannot run in a transaction")
            }
            return ScatterGather.run(deletion, call) { share(change, catalog, host, $0) }
        }
        _ = try ScatterGather.isNeeded(forSearch: call)
        let mark = call.reply.mark
        try LocalQuery.run(deletion, nil, call)
        call.reply.rewind(to: mark)
        call.propagate("FT.DROPINDEX", call.arguments[1])
        try apply(change, call)
    }

    private static let dropDocuments = Command(
        "ft._dropdocuments",
        "Removes the documents of an index from a shard, for FT.DROPINDEX on another node.",
        arity: .atLeast(2),
        flags: [.write, .noscript],
        routing: .shards(.concatenation),
        group: .search,
        since: "8.8.0",
        status: .system,
        complexity: "O(N) where N is the number of documents",
        categories: ["search", "dangerous"],
        scope: .allValues,
        syntax: "<index> [<order>...]",
        Command.reportingErrors { try SearchCommands.submit(DropDocumentsRequest.self, $0) }
    )

    // MARK: Reading

    private static let aliases = Command(
        "ft.aliaslist",
        "Returns the aliases of an index.",
        arity: .exactly(2),
        flags: .readonly,
        group: .search,
        since: "8.10.0",
        complexity: "O(N) where N is the number of aliases",
        scope: .nothing,
        syntax: "<index>",
        Command.reportingErrors { call in
            let aliases = try call.schema(orThrow: SearchError("Unknown index name")).definition.aliases
            call.reply.set(aliases.count)
            for alias in aliases { call.reply.bulk(alias) }
        }
    )

    private static let synonyms = Command(
        "ft.syndump",
        "Returns the groups of each word that has synonyms.",
        arity: .exactly(2),
        flags: .readonly,
        group: .search,
        since: "1.2.0",
        complexity: "O(N) where N is the number of words",
        scope: .nothing,
        syntax: "<index>",
        Command.reportingErrors { call in
            let synonyms = try call.schema(orThrow: SearchError("Unknown index name")).definition.sortedSynonyms
            call.reply.map(synonyms.count)
            for (word, groups) in synonyms {
                call.reply.bulk(word)
                Value.list(groups.map(Value.text)).write(to: call.reply)
            }
        }
    )
}

extension Definitions {
    fileprivate func owner(ofAlias alias: [UInt8]) -> [UInt8]? {
        values.filter { $0.aliases.contains(alias) }.map(\.name).min { $0.lexicographicallyPrecedes($1) }
    }

    /// - Parameter given: the name of an index, or an alias.
    fileprivate func name(of given: [UInt8]) -> [UInt8]? { self[given] == nil ? owner(ofAlias: given) : given }

    fileprivate mutating func remove(alias: [UInt8]) {
        while let name = owner(ofAlias: alias) { self[name]?.aliases.removeAll { $0 == alias } }
    }

    fileprivate mutating func edit(_ given: [UInt8], _ body: (inout Definition) throws -> Void) throws {
        guard let name = name(of: given), var definition = self[name] else { throw SearchError("Unknown index name") }
        try body(&definition)
        self[name] = definition
    }
}
