// The operator's choices for a restore or an import.

package import ApusCluster
internal import ApusProtocol

package struct CopyOptions: Sendable {
    /// Whether all keys of the target databases are deleted first.
    let flushes: Bool
    /// Whether all keys are read back and compared.
    let verifies: Bool
    /// Whether the cluster is a cache, which need not keep all keys.
    let allowsEvictions: Bool
    /// Whether to leave out the keys and indexes of modules that Apus cannot load.
    let skipsModuleData: Bool
    /// Whether libraries that the cluster shares are replaced, too.
    let replacesFunctions: Bool
    let databases: DatabaseMap

    package init(
        flushes: Bool,
        verifies: Bool,
        allowsEvictions: Bool,
        skipsModuleData: Bool,
        replacesFunctions: Bool = false,
        databases: DatabaseMap = DatabaseMap()
    ) {
        self.databases = databases
        self.replacesFunctions = replacesFunctions
        self.flushes = flushes
        self.verifies = verifies
        self.allowsEvictions = allowsEvictions
        self.skipsModuleData = skipsModuleData
    }
}

/// The parts of a backup that a restore brings back.
package struct Selection: Sendable {
    /// As in KEYS. With patterns, only keys are restored.
    let patterns: [[UInt8]]
    /// Those of the backup; nil for all. With slots, only keys are restored, too.
    let slots: SlotSet?
    let hasUsers: Bool
    /// Whether keys get the time to live that they had in the backup.
    let shiftsExpiries: Bool
    /// The age of the backup, if they do.
    var shiftMilliseconds: Int64 = 0
    /// False for a copy within one cluster, which has them already.
    var hasLibraries = true
    /// The cluster has newer values of these.
    var keptKeys: Set<Key> = []

    package init(patterns: [String] = [], slots: SlotSet? = nil, hasUsers: Bool = true, shiftsExpiries: Bool = false) {
        self.patterns = patterns.map { Array($0.utf8) }
        self.slots = slots
        (self.hasUsers, self.shiftsExpiries) = (hasUsers && patterns.isEmpty && slots == nil, shiftsExpiries)
    }

    var isWhole: Bool { patterns.isEmpty && slots == nil }

    func contains(_ name: Bytes) -> Bool {
        patterns.isEmpty || patterns.contains { $0 == [UInt8(ascii: "*")] || $0.withBytes { globMatches($0, name) } }
    }

    func expiry(for stored: Int64) -> Int64 { min(stored, .max - shiftMilliseconds) + shiftMilliseconds }
}
