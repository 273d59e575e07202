// The memory and the disk in which a shard is rebuilt. A shard with cold values is larger than the memory of its machine.

internal import ApusSystem

package struct ScratchSpace: Sendable {
    /// Nil to follow the primary and this machine; 0 for no limit.
    package var memoryLimit: Int?
    /// The folder for the values that do not fit.
    package var folder = "/var/tmp"

    package init() {}

    /// Returns 0 if all values may stay in memory.
    ///
    /// - Parameters:
    ///   - byteCount: the size of the base and of the log.
    ///   - primaryLimit: the `maxmemory` of the primary, if its base says that it had cold values.
    func memoryLimit(forReplayOf byteCount: Int, primaryLimit: Int?) -> Int {
        let available = max(16 << 20, SystemMemory.availableByteCount / 2)
        return memoryLimit ?? primaryLimit.map { min($0, available) } ?? (byteCount > available / 2 ? available : 0)
    }
}
