// The meaning of shared settings, users and roles. A starting node and a running one apply them by the same rules.

package import ApusConfiguration
package import ApusCoordination
package import ApusEngine

extension SharedKey {
    package var text: String { String(decoding: name, as: UTF8.self) }
}

extension SharedEntry {
    /// The directive of a setting; nil if this version does not have it.
    package var directive: Directive? { Directive.named(key.text) }

    /// Replaces or removes the user or role of this entry. The value has all rules, with hashes for passwords.
    ///
    /// Entries arrive in any order, and two nodes may change them at once. So a role that a user holds stays without
    /// rights if it is deleted or has not arrived.
    package func apply(to users: inout UserTable, _ context: RuleContext) throws(Refusal) {
        let rules = (value ?? []).split(separator: UInt8(ascii: " ")).map { Rule($0) }
        if key.kind == .role {
            if value == nil, (try? users.remove(roles: [key.name])) != nil { return }
            return try users.change(role: key.name, by: rules, context, resets: true)
        }
        guard value != nil else { return _ = users.remove(key.name) }
        try users.change(key.name, by: [Array("reset".utf8)] + rules, context, createsRoles: true)
    }
}

extension UserTable {
    /// Lets the shared users and roles replace those of a file. The applier reports the entries that fail.
    mutating func adopt(_ table: SharedTable, _ context: RuleContext) {
        for entry in table.entries.usersAndRoles { try? entry.apply(to: &self, context) }
    }
}

extension Array<SharedEntry> {
    package typealias Pairs = [(name: [UInt8], value: [UInt8])]

    /// The users come first, because a role is only removed when they have given it up.
    package var usersAndRoles: [SharedEntry] { filter { $0.key.kind == .user } + filter { $0.key.kind == .role } }

    /// Passes these settings to `change`, which is like CONFIG SET. One value may need another, so they are tried
    /// together, and then one by one until no further one succeeds.
    package func applyAsSettings(_ change: (Pairs) throws(ChangeError) -> Void) -> [SharedOutcome] {
        func failure(of entries: [SharedEntry]) -> String? {
            do throws(ChangeError) {
                for entry in entries {
                    guard let reason = entry.directive?.obstacleToSharing else { continue }
                    throw .refused(name: entry.key.name, reason: reason)
                }
                try change(entries.map { ($0.key.name, $0.value ?? []) })
                return nil
            } catch {
                return String(decoding: error.text, as: UTF8.self)
            }
        }
        var outcomes = map { SharedOutcome(of: $0) }
        guard !isEmpty, failure(of: self) != nil else { return outcomes }
        var (open, formerCount) = ([Int](indices), Int.max)
        while open.count < formerCount {
            for index in open { outcomes[index].failure = failure(of: [self[index]]) }
            formerCount = open.count
            open.removeAll { outcomes[$0].failure == nil }
        }
        return outcomes
    }
}

extension Configuration {
    /// Changes directives with the checks of CONFIG SET that need no running node.
    package mutating func changeWithoutNode(_ pairs: [SharedEntry].Pairs, crossSlotObstacle: String? = nil)
        throws(ChangeError)
    {
        try change(pairs, allowsProtected: false) { (_, new, _) throws(ApplyError) in
            try new.checkClusterFeatures(crossSlotObstacle: crossSlotObstacle)
        }
    }

    /// Lets the shared settings replace those of the configuration file. The applier reports the entries that fail.
    mutating func adopt(_ table: SharedTable) {
        _ = table.entries.filter { $0.key.kind == .setting }
            .applyAsSettings { (pairs) throws(ChangeError) in try changeWithoutNode(pairs) }
    }
}
