// The operator's choices for a restore or an import.

package struct CopyOptions: Sendable {
    /// Whether all keys of the cluster are deleted first.
    let flushes: Bool
    /// Whether all keys are read back and compared.
    let verifies: Bool
    /// Whether the cluster is a cache, which need not keep all keys.
    let allowsEvictions: Bool
    /// Whether to leave out the keys and indexes of modules that Apus cannot load.
    let skipsModuleData: Bool

    package init(flushes: Bool, verifies: Bool, allowsEvictions: Bool, skipsModuleData: Bool) {
        self.flushes = flushes
        self.verifies = verifies && !allowsEvictions
        self.allowsEvictions = allowsEvictions
        self.skipsModuleData = skipsModuleData
    }
}
