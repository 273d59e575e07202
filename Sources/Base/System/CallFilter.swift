// Knows whether a filter of system calls (seccomp) may end the process for a call that it can do without.

internal import CApusSystem
internal import Synchronization

package enum CallFilter {
    private static let isSchedulingSafe = Atomic<Bool>(!apus_has_call_filter())

    /// Whether the process survives the calls that change the priority and the processors of a thread. Debian's unit
    /// for redis-server forbids them.
    ///
    /// Under a filter, only a child process can find this out. So it is false there until the executable sets it.
    package static var allowsScheduling: Bool {
        get { isSchedulingSafe.load(ordering: .relaxed) }
        set { isSchedulingSafe.store(newValue, ordering: .relaxed) }
    }
}
