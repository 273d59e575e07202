// The source of the commands that are running.

public import ApusCluster

/// Commands that do not come from a client have been accepted before, here or on another node. They ignore most
/// conditions (`Conditions.whileReplaying`).
public enum CommandOrigin: Sendable {
    case client
    /// The append-only file.
    case file
    case primary
    /// Another node that is moving the slots of this map here.
    case slotImport(SlotMap)

    var isClient: Bool { if case .client = self { true } else { false } }
    var isPrimary: Bool { if case .primary = self { true } else { false } }
    var importMap: SlotMap? { if case .slotImport(let map) = self { map } else { nil } }
    /// A replica and a loader must keep all keys.
    var respectsMemoryLimit: Bool {
        switch self {
        case .client, .slotImport: true
        case .file, .primary: false
        }
    }
    /// Only the primary, or the owner of a slot, decides when expired keys are removed.
    var seesExpiredKeys: Bool {
        switch self {
        case .primary, .slotImport: true
        case .client, .file: false
        }
    }
}
