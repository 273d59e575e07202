// The operator's choices for a restore or an import.

package struct CopyOptions: Sendable {
    /// Whether all keys of the cluster are deleted first.
    let flushes: Bool
    /// Whether all keys are read back and compared.
    let verifies: Bool

    package init(flushes: Bool, verifies: Bool) { (self.flushes, self.verifies) = (flushes, verifies) }
}
