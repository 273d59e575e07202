// Gives a standby the functions, indexes and users of its source. No transaction can hold these changes, so each of
// them may be repeated.

internal import ApusAdmin
internal import ApusArchive
internal import ApusCommands
internal import ApusConfiguration
internal import ApusCoordination
internal import ApusEngine
internal import ApusLink
internal import ApusProtocol
internal import ApusServer
internal import ApusSystem

extension LocalData {
    /// Parts of the errors of a chore that has run before.
    private static let repetitions = [
        "already exists", "not found", "unknown index", "no such index", "does not exist", "duplicate field",
    ]

    /// Only the first chore can have run before, so the chores keep their order.
    func runChores() throws {
        while let chore = try state().progress.chores.first {
            try run(chore: chore)
            try commit { $0.progress.chores.removeFirst() }
        }
    }

    func run(chore: [[UInt8]]) throws {
        guard chore != StandbyBatch.indexRemoval else {
            for name in try call("FT._LIST").elements {
                try run(chore: ["FT.DROPINDEX".requestBytes, name.bytes ?? []])
            }
            return
        }
        var request = Request(words: chore)
        switch chore.prefix(2).map({ $0.text.uppercased() }) {
        case ["FUNCTION", "LOAD"]: request = ["FUNCTION", "LOAD", "REPLACE", chore[chore.count - 1]]
        case ["FUNCTION", "RESTORE"] where chore.dropFirst(3).first?.text.uppercased() != "FLUSH":
            request.words = chore.prefix(3) + ["REPLACE".requestBytes]
        default: break
        }
        try call(request) { error in Self.repetitions.contains { error.lowercased().pieces(around: $0).count > 1 } }
    }

    func adopt(_ definitions: Definitions) throws {
        guard let table = SharedTable(file: definitions.sharedTable) else {
            throw ArchiveError("The indexes of the source are from a newer version of Apus.")
        }
        // A name that begins with a zero holds the votes of a member.
        try adopt(indexes: table.values(of: .definition).filter { $0.key.first != 0 })
        for (name, source) in table.values(of: .library).sorted(by: { $0.value == nil && $1.value != nil })
        where node.core.scripts.source(ofLibrary: name.text) != source {
            try run(chore: ["FUNCTION".requestBytes, (source == nil ? "DELETE" : "LOAD").requestBytes, source ?? name])
        }
        try adopt(users: definitions.users)
    }

    private func adopt(indexes: SharedDefinitions) throws {
        guard node.currentConfiguration.sharesSettings else {
            for feature in node.core.featureStates { try feature.commands(adopting: indexes).forEach(run) }
            return
        }
        let own = SharedTable(file: node.definitions.sharedTable)?.values(of: .definition) ?? [:]
        let changed = indexes.filter { own[$0.key] ?? nil != $0.value }
        for (name, definition) in changed {
            let failure: String? = awaitResult { [node] finish in
                node.core.post(.perform { $0.worker.share({ _ in [name: definition] }, then: finish) }, to: 0)
            }
            if let failure { throw ArchiveError("The index \(name.text.debugDescription) cannot follow: \(failure)") }
        }
    }

    private func adopt(users source: [UInt8]) throws {
        let (own, configuration) = (node.definitions.users, node.currentConfiguration)
        var kept = try state().progress.ownUsers ?? OwnUsers(own: own, source: source)
        if try state().progress.ownUsers == nil { try commit { $0.progress.ownUsers = kept } }
        // The replicas of the standby log in with a password of its own configuration.
        let commands = kept.commands(
            from: own,
            to: source,
            except: [User.defaultName, configuration.value(of: "masteruser") ?? []]
        )
        for command in commands { try call(command) }
        kept.noteUnshared(own: node.definitions.users, source: source)
        if try state().progress.ownUsers != kept { try commit { $0.progress.ownUsers = kept } }
        if !commands.isEmpty, !configuration.sharesSettings, configuration.value(of: "aclfile")?.isEmpty == false {
            try call("ACL", "SAVE")
        }
    }
}
