// The parts of a lost cluster that are in no snapshot. With them, the new nodes are the same cluster for its programs.

internal import ApusConfiguration
package import ApusCoordination
package import ApusProtocol

package struct ClusterDefinitions: Sendable {
    /// The rules by the name. Nil stands for a name that was deleted everywhere.
    typealias Declarations = [[UInt8]: [[UInt8]]?]

    /// These tie a cluster to its own archive, source, seeds and secrets, so the files of the new nodes decide.
    private static let ownSettings = [
        RecoveryJournal.directive, "archive-url", "archive-endpoint", "archive-region", "standby-", "cluster-seeds",
        "masteruser", "primaryuser",
    ]

    let hasUsers: Bool
    let users: Declarations
    let roles: Declarations
    let table: SharedTable
    /// Nil for an archive of version 1.2.
    let placement: Placement?

    /// - Parameter file: the users of one node; nil if they are lost. The table is newer, and replaces them.
    package init(users file: [UInt8]?, _ table: SharedTable, _ placement: Placement?) {
        func declarations(_ word: String, _ kind: SharedKey.Kind) -> Declarations {
            Self.declarations(word, in: file ?? []).merging(table.values(of: kind).mapValues { $0.map(ACLFile.words) })
            { $1 }
        }
        (users, roles) = (declarations("user", .user), declarations("role", .role))
        (self.table, self.placement, hasUsers) = (table, placement, file != nil)
    }

    /// Only those that were shared. The others are in the files.
    var settings: [String: String] {
        table.values(of: .setting).reduce(into: [:]) { settings, entry in
            guard !Self.ownSettings.contains(where: entry.key.text.hasPrefix) else { return }
            settings[entry.key.text] = entry.value?.text
        }
    }

    /// Reads the lines of an ACL file or of ACL LIST that begin with `word`.
    static func declarations(_ word: String, in file: [UInt8]) -> Declarations {
        Dictionary(ACLFile.lines(of: word, in: file).map { ($0[0], Array($0.dropFirst())) }) { $1 }
    }
}
