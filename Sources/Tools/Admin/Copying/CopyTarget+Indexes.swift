// Gives a cluster the indexes and dictionaries of its source, and compares them.

internal import ApusLink
internal import ApusProtocol

extension CopyTarget {
    private enum Likeness {
        case absent, same, different
        /// The node has an index of this name, but cannot tell its definition.
        case unknown
    }

    /// The steps of the plan.
    func plan(for definitions: Definitions) throws -> [String] {
        guard !definitions.indexes.isEmpty else { return [] }
        let replaced = try definitions.indexes.filter {
            try !flushes && !likenesses(of: $0, in: survey).isSubset(of: [.absent, .same])
        }
        let connection = try cluster.connection(to: survey.owners[0])
        let takenAliases = try definitions.indexes.flatMap { index in
            try index.aliases.filter {
                try !flushes
                    && connection.attempt("FT.INFO", $0).fields["index_name"]?.bytes ?? index.name != index.name
            }
        }
        return takenAliases.map { "Take the alias \(Key(database: 0, name: $0)) from another index of the cluster." }
            + replaced.map { "Drop \($0.title) of the cluster, for the definition of the source. Its documents stay." }
            + ["Create \(listed(definitions.indexes.map(\.title))), with aliases and synonyms."]
    }

    /// Creates and drops each index under another name, without its documents. This shows that the cluster can take it.
    func tryCreating(_ definitions: Definitions, in survey: Survey) throws {
        let name = "apus-probe-\(UInt64.random(in: 0 ... .max))".requestBytes
        for owner in survey.owners where !definitions.isEmpty {
            let connection = try cluster.connection(to: owner)
            for index in definitions.indexes {
                let replies = try connection.pipeline(
                    index.commands(forTrialNamed: name) + [["FT._DROPINDEXIFX", name]]
                )
                // Room has a check of its own.
                guard let refusal = replies.compactMap(\.error).first, ErrorKind(refusal) != .outOfMemory else {
                    continue
                }
                throw AdminError("\(owner.address) would refuse \(index.title): \(refusal)")
            }
            if !definitions.dictionaries.isEmpty { try connection.call(forOneShard(["FT.DICTDEL", name, name])) }
        }
    }

    /// Creates what the cluster lacks, replaces the indexes that differ, and compares these again.
    ///
    /// - Parameter replacesUnknown: whether an index is replaced if its node cannot tell the definition.
    /// - Returns: whether all definitions could be compared.
    @discardableResult
    func adopt(_ definitions: Definitions, replacesUnknown: Bool = false) throws -> Bool {
        guard !definitions.isEmpty else { return true }
        let (writer, survey) = (try KeyWriter(entry: cluster.entry, cluster.access), try cluster.steadySurvey())
        try indexKeeper.keep(definitions.indexes)
        var wanting: [Definitions.Index] = []
        for index in definitions.indexes {
            let found = try likenesses(of: index, in: survey)
            guard !found.isSubset(of: replacesUnknown ? [.same] : [.same, .unknown]) else { continue }
            if found != [.absent] { try writer.callAllPrimaries(["FT._DROPINDEXIFX", index.name]) }
            wanting.append(index)
        }
        for command in wanting.flatMap(\.commands) + definitions.dictionaries.map(forOneShard) {
            try writer.callAllPrimaries(command)
        }
        var isCompared = true
        for index in definitions.indexes {
            let found = try likenesses(of: index, in: survey)
            guard found.isSubset(of: [.same, .unknown]) else {
                throw AdminError("The cluster has not kept \(index.title) as the source defines it.")
            }
            isCompared = isCompared && found == [.same]
        }
        return isCompared
    }

    /// Like `adopt`, for the end of a copy.
    func verify(_ definitions: Definitions, _ reporter: any Reporter) throws {
        let isCompared = try adopt(definitions)
        guard !definitions.indexes.isEmpty else { return }
        let names = listed(definitions.indexes.map(\.title))
        reporter.note(
            isCompared
                ? "Compared the definition of \(names)."
                : "The cluster has \(names), but does not show definitions for a comparison."
        )
    }

    /// A node passes a change of a dictionary on to the other shards, which refuse it while their slots are closed.
    private func forOneShard(_ request: Request) -> Request {
        var request = request
        if cluster.access.entersRecovery { request.words[0].insert(UInt8(ascii: "_"), at: 0) }
        return request
    }

    private func likenesses(of index: Definitions.Index, in survey: Survey) throws -> Set<Likeness> {
        Set(
            try survey.owners.map { owner in
                let connection = try cluster.connection(to: owner)
                let reply = try connection.attempt("FT._DEFINITION", index.name)
                guard reply.error == nil else {
                    let list = try connection.attempt("FT._LIST")
                    return list.errorKind == .noPermission || list.elements.contains(.string(index.name))
                        ? .unknown : .absent
                }
                let commands = reply.elements.map { Request(words: $0.elements.compactMap(\.bytes)) }
                return commands.isEmpty ? .absent : index.isMade(by: commands) ? .same : .different
            }
        )
    }
}

extension RemoteCluster {
    /// FLUSHALL keeps the indexes that several shards share. A server without search answers with an error.
    func dropIndexes(on owners: [Survey.Node]) throws {
        for owner in owners {
            let connection = try connection(to: owner)
            for name in try connection.attempt("FT._LIST").elements.compactMap(\.bytes) {
                try connection.call("FT._DROPINDEXIFX", name)
            }
        }
    }
}

/// Joins the first names of a list.
func listed(_ names: [String], separator: String = ", ", total: Int? = nil) -> String {
    let shown = names.prefix(20)
    let restCount = (total ?? names.count) - shown.count
    return shown.joined(separator: separator) + (restCount > 0 ? "\(separator)and \(restCount) more" : "")
}
