// The memory of the process according to jemalloc and the kernel.

internal import CApusSystem
internal import Synchronization

/// A measurement in bytes. It takes longer than all the rest of INFO, so frequent readers share one.
package struct ProcessMemory: Sendable {
    package let allocated: Int
    package let active: Int
    package let allocatorResident: Int
    package let resident = SystemMemory.residentByteCount
    private let time = Clock.steadyMilliseconds()
    /// The memory of keys and values at that time.
    private let dataByteCount: Int

    /// Redis measures as often.
    private static let lifetimeMilliseconds: Int64 = 100
    /// After a greater change of the data, an earlier measurement would contradict the figures beside it.
    private static let toleratedByteCount = 64 << 10
    private static let latest = Mutex<ProcessMemory?>(nil)

    private init(dataByteCount: Int) {
        self.dataByteCount = dataByteCount
        apus_refresh_allocator_statistics()
        allocated = unsafe Int(apus_allocator_statistic("stats.allocated"))
        active = unsafe Int(apus_allocator_statistic("stats.active"))
        allocatorResident = unsafe Int(apus_allocator_statistic("stats.resident"))
    }

    /// Returns a measurement of the last tenth of a second, at which keys and values took about `dataByteCount`.
    package static func recent(dataByteCount: Int) -> ProcessMemory {
        if let known = latest.withLock({ $0 }), Clock.steadyMilliseconds() - known.time < lifetimeMilliseconds,
            abs(dataByteCount - known.dataByteCount) <= toleratedByteCount
        {
            return known
        }
        let memory = ProcessMemory(dataByteCount: dataByteCount)
        latest.withLock { $0 = memory }
        return memory
    }

    /// Makes the next reader measure again.
    package static func invalidate() { latest.withLock { $0 = nil } }
}
