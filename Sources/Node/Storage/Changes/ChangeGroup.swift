// Commands as the change log stores them.

internal import ApusCommands
internal import ApusLink
internal import ApusPersistence
internal import ApusProtocol

/// A sequence of changes, usually of one command or transaction. If they must be applied together, they are enclosed in
/// MULTI and EXEC.
package struct ChangeGroup {
    private(set) var bytes: [UInt8] = []
    /// The database in which the first command runs.
    private(set) var firstDatabase = 0
    /// The database that the commands have selected at the end.
    private(set) var lastDatabase = 0
    /// Whether one of the commands is the record of a `PlacementRule`.
    private(set) var hasRule = false

    private static let multi = command(["MULTI"])
    private static let exec = command(["EXEC"])

    init() {}

    init(_ effects: Effects, for readers: Effects.Readers) {
        var isFirst = true
        effects.forEach(for: readers) { database, _ in
            if isFirst { (firstDatabase, lastDatabase, isFirst) = (database, database, false) }
        }
        guard !isFirst else { return }
        if effects.areAtomic { bytes = Self.multi }
        effects.forEach(for: readers) { database, command in
            select(database)
            bytes.append(command)
            hasRule = hasRule || AOFFormat.isRule(command)
        }
        if effects.areAtomic { bytes += Self.exec }
    }

    /// Adds the line that the append-only file needs before a rule.
    mutating func nameFormat() { if hasRule { bytes = AOFFormat.ruleLine + bytes } }

    func withChanges(_ body: (Changes) -> Void) {
        bytes.withBytes { body(Changes(bytes: $0, firstDatabase: firstDatabase, lastDatabase: lastDatabase)) }
    }

    /// Adds the removal of a key that has expired.
    mutating func addRemoval(of key: Bytes, in database: Int) {
        if bytes.isEmpty { (firstDatabase, lastDatabase) = (database, database) }
        select(database)
        bytes += Self.command([Array("DEL".utf8), key.array])
    }

    /// Lets the next command run in `database`.
    private mutating func select(_ database: Int) {
        guard database != lastDatabase else { return }
        bytes += Self.select(database)
        lastDatabase = database
    }

    package static func select(_ database: Int) -> [UInt8] { command(["SELECT", "\(database)"]) }

    /// Returns a command as an array of bulk strings.
    package static func command(_ words: [String]) -> [UInt8] { command(words.map { Array($0.utf8) }) }

    package static func command(_ words: [[UInt8]]) -> [UInt8] {
        Request(words: words).encoded
    }
}

/// Like a `ChangeGroup`, but with borrowed bytes, so that a single command is recorded without a temporary copy.
///
/// Memory: valid only during the call to which it is passed.
struct Changes: @unchecked Sendable {
    let bytes: Bytes
    let firstDatabase: Int
    let lastDatabase: Int
}
