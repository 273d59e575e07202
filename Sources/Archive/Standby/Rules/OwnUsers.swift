// Gives a standby the users and roles of its source, and keeps the logins that it had before.

internal import ApusAdmin
internal import ApusArchive
internal import ApusLink
internal import ApusProtocol

struct OwnUsers: Equatable, Sendable {
    /// The rules of each user of an ACL file.
    private typealias Table = [[UInt8]: [[UInt8]]]

    /// The users that the source has lacked at first, and the hashes of the passwords that it has lacked.
    private var passwords: Table = [:]

    /// The users and roles that the source lacks at present, as `StandbyService.ownAccessNames`.
    private(set) var unshared: Set<[UInt8]> = []

    /// For a former source, whose successor has all its users.
    init() {}

    /// - Parameters: two ACL files.
    init(own: [UInt8], source: [UInt8]) {
        let source = Self.table(of: source)
        for (name, rules) in Self.table(of: own) {
            let hashes = rules.filter { $0.first == UInt8(ascii: "#") && source[name]?.contains($0) != true }
            if source[name] == nil || !hashes.isEmpty { passwords[name] = hashes }
        }
    }

    /// Called when the standby has run the `commands`. The parameters are two ACL files.
    mutating func noteUnshared(own: [UInt8], source: [UInt8]) {
        func titles(in file: [UInt8]) -> Set<[UInt8]> {
            Set(file.split(separator: 10).map { Array($0.split(separator: 32).prefix(2).joined(separator: [32])) })
        }
        unshared = titles(in: own).subtracting(titles(in: source))
    }

    /// - Parameter fixed: the users that never change. Neither do their roles.
    func commands(from own: [UInt8], to source: [UInt8], except fixed: Set<[UInt8]>) -> [Request] {
        let (ownRoles, sourceRoles) = (RoleList(file: own), RoleList(file: source))
        let (own, source) = (Self.table(of: own), Self.table(of: source))
        func isAdministrator(_ user: Table.Element, _ roles: RoleList) -> Bool {
            let rules = user.value + roles.names(heldBy: [user.key]).flatMap { roles.rules[$0] ?? [] }
            return ["on", "+@all"].allSatisfy { rules.contains($0.requestBytes) }
        }
        // The operator of a source may log in as `default`, which does not follow.
        let locksOut =
            !own.contains { fixed.contains($0.key) && isAdministrator($0, ownRoles) }
            && !source.contains { !fixed.contains($0.key) && isAdministrator($0, sourceRoles) }
        let kept = fixed.union(
            locksOut ? own.filter { isAdministrator($0, ownRoles) && source[$0.key] == nil }.map(\.key) : []
        )
        let fixedRoles = ownRoles.names(heldBy: kept)
        let heldRoles = ownRoles.names(heldBy: kept.union(passwords.keys.filter { source[$0] == nil }))
        let changed = sourceRoles.names.filter {
            !fixedRoles.contains($0) && ownRoles.rules[$0] != sourceRoles.rules[$0]
        }
        let removed = ownRoles.names.filter { sourceRoles.rules[$0] == nil && !heldRoles.contains($0) }
        let removals: [Request] = removed.map { ["ACL", "DELROLE", $0] }
        return changed.map(sourceRoles.request) + userCommands(from: own, to: source, except: kept) + removals
    }

    private func userCommands(from own: Table, to source: Table, except kept: Set<[UInt8]>) -> [Request] {
        Set(own.keys).union(source.keys).subtracting(kept).sorted { $0.lexicographicallyPrecedes($1) }.compactMap {
            name in
            guard var rules = source[name] else { return passwords[name] == nil ? ["ACL", "DELUSER", name] : nil }
            if !rules.contains("nopass".requestBytes) {
                rules += (passwords[name] ?? []).filter { !rules.contains($0) }
            }
            return own[name].map(Self.comparable) == Self.comparable(rules)
                ? nil : Request(words: (["ACL", "SETUSER", name, "reset"] as Request).words + rules)
        }
    }

    /// The order of the passwords does not matter.
    private static func comparable(_ rules: [[UInt8]]) -> [[UInt8]] {
        rules.filter { $0.first != UInt8(ascii: "#") }
            + rules.filter { $0.first == UInt8(ascii: "#") }.sorted { $0.lexicographicallyPrecedes($1) }
    }

    private static func table(of file: [UInt8]) -> Table {
        let lines = file.split(separator: 10).map { $0.split(separator: 32).map(Array.init) }
        return Table(lines.filter { $0.count > 1 && $0[0].text == "user" }.map { ($0[1], Array($0.dropFirst(2))) }) {
            $1
        }
    }

    init(from reader: inout WireReader) throws {
        passwords = Table(try reader.list { (try $0.string().array, try $0.list { try $0.string().array }) }) { $1 }
        unshared = Set(passwords.removeValue(forKey: []) ?? [])
    }

    func write(to writer: inout WireWriter) {
        // No user has an empty name, so version 1.3 keeps this entry, and ignores it.
        var table = passwords
        if !unshared.isEmpty { table[[]] = unshared.sorted { $0.lexicographicallyPrecedes($1) } }
        writer.list(table.sorted { $0.key.lexicographicallyPrecedes($1.key) }) { writer, user in
            writer.string(user.key)
            writer.list(user.value) { $0.string($1) }
        }
    }
}
