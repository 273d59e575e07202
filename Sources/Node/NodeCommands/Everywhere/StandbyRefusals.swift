// Refuses the changes of users, functions and `standby-of` that a standby would confirm and not keep.

internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusProtocol
internal import ApusServer
internal import Synchronization

/// The users and roles that follow the leader. These are all but `default`, `masteruser`, their roles, and those that
/// the leader lacks.
struct CopiedUsers {
    enum Kind: String { case user, role }

    /// As `StandbyService.ownAccessNames`.
    private let ownNames: Set<[UInt8]>

    /// Returns nil if the call may change all users.
    init?(_ call: Call) {
        let (node, configuration) = (call.node, call.configuration)
        // Without shared entries, a replica gets no users from its primary.
        guard !call.isExemptFromStandby, configuration.sharesSettings || node.replication.primary == nil,
            let own = node.standby.withLock({ $0 })?.ownAccessNames
        else { return nil }
        let users = [User.defaultName, configuration.value(of: "masteruser") ?? []]
        let roles = users.flatMap { node.user(named: $0)?.roleNames ?? [] }
        ownNames = own.union(users.map { Self.title(.user, $0) } + roles.map { Self.title(.role, $0) })
    }

    func requireOwn(_ kind: Kind, _ names: [[UInt8]]) throws(CommandError) {
        guard !names.allSatisfy({ ownNames.contains(Self.title(kind, $0)) }) else { return }
        throw .text(
            "READONLY You can't change this user or role on a standby. Change it on the side that takes writes."
        )
    }

    func objection(toReplacing present: UserTable, by loaded: UserTable) -> String? {
        let titles = Set(present.lines).symmetricDifference(loaded.lines).map {
            Array($0.split(separator: 32, maxSplits: 2).prefix(2).joined(separator: [32]))
        }
        return titles.filter { !ownNames.contains($0) }.map(\.text).min().map {
            "The file would change the \($0), which this standby gets from the side that takes writes. Change it there, or run ACL SAVE before you edit the file."
        }
    }

    private static func title(_ kind: Kind, _ name: [UInt8]) -> [UInt8] { Array("\(kind) ".utf8) + name }
}

extension Call {
    fileprivate var isExemptFromStandby: Bool { session.isApplier || session.isRecovering || executor.isReplaying }

    /// The reply to a command that is meant to let a standby take writes.
    var refusalToLead: CommandError {
        guard node.needsPromotion else {
            return .text("ERR This server waits to become a standby. To take writes here, set standby-of to \"\".")
        }
        return .text(
            "ERR Another side leads. To take writes here, run `apus cluster switch`, or `apus cluster promote` if that side is lost."
        )
    }

    func requireFitForStandby(_ change: SharedChange) throws(CommandError) {
        guard !isExemptFromStandby else { return }
        switch change {
        case .user(let name, _): try CopiedUsers(self)?.requireOwn(.user, [name])
        case .userDeletion(let names): try CopiedUsers(self)?.requireOwn(.user, names)
        case .role(let name, _): try CopiedUsers(self)?.requireOwn(.role, [name])
        case .roleDeletion(let names): try CopiedUsers(self)?.requireOwn(.role, names)
        case .library, .libraryDeletion, .libraries:
            if executor.standbyMode.isOn { throw .text("READONLY You can't write against a standby.") }
        case .settings(let pairs):
            let dropsSource = pairs.contains { $0.text.lowercased() == StandbySettings.sourceDirective && $1.isEmpty }
            if dropsSource, node.needsPromotion { throw refusalToLead }
        }
    }
}
