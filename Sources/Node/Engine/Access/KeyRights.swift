// The keys that a selector may read and write.

internal import ApusCommands
internal import ApusProtocol

struct KeyRights {
    private struct Use: OptionSet {
        let rawValue: UInt8

        static let read = Use(rawValue: 1)
        static let write = Use(rawValue: 2)
        static let both: Use = [.read, .write]
    }

    /// Whether the rule `allkeys` applies.
    let allowAll: Bool
    private var patterns: [(glob: [UInt8], use: Use)] = []

    init(allowingAll: Bool) { allowAll = allowingAll }

    var allowReadingAll: Bool { allowAll(for: .read) }

    var rules: [Rule] {
        if allowAll(for: .both) { return [Rule(word: "~*")] }
        return patterns.map { Rule(word: $0.use == .both ? "~" : $0.use == .read ? "%R~" : "%W~") + $0.glob }
    }

    /// - Parameter rule: `~pattern`, `%R~pattern`, `%W~pattern` or `%RW~pattern`.
    mutating func apply(_ rule: Rule) throws(RuleError) {
        guard !allowAll else { throw .patternAfterAllKeys }
        let head = Rule(rule.prefix { $0 != UInt8(ascii: "~") })
        let glob = Rule(rule.dropFirst(head.count + 1))
        var use: Use = head.isEmpty ? .both : []
        for letter in head.withLowercaseLetters.dropFirst() {
            guard letter == UInt8(ascii: "r") || letter == UInt8(ascii: "w") else { throw .syntax }
            use.insert(letter == UInt8(ascii: "r") ? .read : .write)
        }
        guard !use.isEmpty, glob.isOneWord else { throw .syntax }
        guard let index = patterns.firstIndex(where: { $0.glob == glob }) else { return patterns.append((glob, use)) }
        patterns[index].use.formUnion(use)
    }

    /// Returns the position of the first key that the call must not use.
    func firstForbidden(_ command: Command, _ arguments: Arguments) -> Int? {
        guard !allowAll else { return nil }
        for specification in command.keys where !specification.access.contains(.notKey) {
            let access = specification.access(in: arguments)
            var use: Use = access.contains(.access) ? .read : []
            if !access.isDisjoint(with: [.insert, .update, .delete]) { use.insert(.write) }
            // Most commands have one key, and need no array of positions.
            if command.keyRange.isSingle, command.keyRange.first < arguments.count {
                return allow(arguments[command.keyRange.first], use) ? nil : command.keyRange.first
            }
            for position in specification.positions(in: arguments) where !allow(arguments[position], use) {
                return position
            }
        }
        return nil
    }

    func allowAll(writing: Bool) -> Bool { allowAll(for: writing ? .write : .read) }
    func allow(_ key: Bytes, writing: Bool) -> Bool { allowAll || allow(key, writing ? .write : .read) }

    private func allow(_ key: Bytes, _ use: Use) -> Bool {
        patterns.contains { pattern in
            pattern.use.isSuperset(of: use) && pattern.glob.withBytes { globMatches($0, key) }
        }
    }

    private func allowAll(for use: Use) -> Bool {
        allowAll || patterns.contains { $0.glob == [UInt8(ascii: "*")] && $0.use.isSuperset(of: use) }
    }
}
