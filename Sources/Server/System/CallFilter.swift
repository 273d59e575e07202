// Finds out whether a filter of system calls (seccomp) would end the process for a call that it can do without.

internal import CSystem

enum CallFilter {
    /// Whether the process survives the calls that change the priority and the processors of a thread. Debian's unit
    /// for redis-server forbids them.
    ///
    /// Under a filter, the first use forks. So it must come at the start, while the process is small.
    static let allowsScheduling: Bool = apus_survives_scheduling()
}
