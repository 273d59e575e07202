// The databases that a selector may use, with the rules of Valkey 9.1.

internal import ApusCommands
internal import ApusConfiguration
internal import ApusProtocol

/// A limit to some databases. A selector without one may use all of them.
struct DatabaseRights {
    private var allowed: Set<Int> = []
    private let databaseCount: Int

    /// Commands of these categories use the selected database, even if they have no keys.
    private static let categories: Set<String> = ["keyspace", "read", "write"]

    /// - Parameter numbers: the parts of `db=0,1`.
    init(_ numbers: [ArraySlice<UInt8>], _ context: RuleContext) throws(RuleError) {
        databaseCount = context.configuration.databaseCounts.usable
        for text in numbers {
            guard let number = Array(text).withBytes({ parseInteger($0) }) else { throw .syntax }
            guard number >= 0, number <= Int32.max else { throw .databaseOutOfRange }
            allowed.insert(Int(number))
        }
    }

    /// Nil if no database is allowed.
    var rule: Rule? {
        allowed.isEmpty ? nil : Rule(word: "db=" + allowed.sorted().map { "\($0)" }.joined(separator: ","))
    }

    /// Returns the position of the first database that the call must not use, or 0 if no argument names this database.
    /// Returns nil if the call is allowed.
    func firstForbidden(_ command: Command, _ arguments: Arguments, selected: Int) -> Int? {
        let traits = command.traits
        if traits.contains(.namesOnlyDatabases) { return (1..<arguments.count).first { forbid(arguments[$0]) } }
        if traits.contains(.usesAllDatabases) { return (0..<databaseCount).allSatisfy(allowed.contains) ? nil : 0 }
        // Search indexes belong to database 0, whichever database is selected.
        if traits.contains(.changesDefinitions), !allowed.contains(0) { return 0 }
        var named = traits.contains(.hasDatabaseAfterKey) ? [2] : []
        if traits.contains(.hasDatabaseOption) {
            named = (0..<arguments.count).dropFirst(4).filter { arguments[$0 - 1].isWord("DB") }
        }
        if let position = named.first(where: { forbid(arguments[$0]) }) { return position }
        guard !allowed.contains(selected) else { return nil }
        let hasKeys = command.keys.contains { !$0.access.contains(.notKey) }
        return hasKeys || command.categories.contains(where: Self.categories.contains) ? 0 : nil
    }

    /// Whether `argument` names an existing database that is not allowed. The command itself refuses a database that
    /// does not exist.
    private func forbid(_ argument: Bytes) -> Bool {
        guard let number = parseInteger(argument), number >= 0, number < databaseCount else { return false }
        return !allowed.contains(Int(number))
    }
}
