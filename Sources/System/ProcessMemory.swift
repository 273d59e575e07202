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

    /// Redis measures as often.
    private static let lifetimeMilliseconds: Int64 = 100
    private static let latest = Mutex<ProcessMemory?>(nil)

    private init() {
        apus_refresh_allocator_statistics()
        allocated = unsafe Int(apus_allocator_statistic("stats.allocated"))
        active = unsafe Int(apus_allocator_statistic("stats.active"))
        allocatorResident = unsafe Int(apus_allocator_statistic("stats.resident"))
    }

    /// A measurement of the last tenth of a second.
    package static var recent: ProcessMemory {
        let now = Clock.steadyMilliseconds()
        guard let known = latest.withLock({ $0 }), now - known.time < lifetimeMilliseconds else { return measure() }
        return known
    }

    @discardableResult
    package static func measure() -> ProcessMemory {
        let memory = ProcessMemory()
        latest.withLock { $0 = memory }
        return memory
    }
}
