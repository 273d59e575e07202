// The meaning of shared settings and users. A starting node and a running one apply them by the same rules.

internal import ApusCluster
package import ApusConfiguration
package import ApusCoordination
package import ApusEngine
internal import ApusProtocol

extension SharedKey {
    package var text: String { String(decoding: name, as: UTF8.self) }
}

extension SharedEntry {
    /// The directive of a setting; nil if this version does not have it.
    package var directive: Directive? { Directive.named(key.text) }

    /// Replaces or removes the user of this entry. The value has all rules of the user, with hashes for passwords.
    package func apply(to users: inout UserTable, _ context: RuleContext) throws(Refusal) {
        guard let value else { return _ = users.remove(key.name) }
        let rules = value.split(separator: UInt8(ascii: " ")).map { Rule($0) }
        try users.change(key.name, by: [Array("reset".utf8)] + rules, context)
    }
}

extension UserTable {
    /// Lets the shared users replace those of a file. The applier reports the entries that fail.
    mutating func adopt(_ table: SharedTable, _ context: RuleContext) {
        for entry in table.entries where entry.key.kind == .user { try? entry.apply(to: &self, context) }
    }
}

extension Array<SharedEntry> {
    package typealias Pairs = [(name: [UInt8], value: [UInt8])]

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
