// The time that the processor has spent for the process or for a part of it.

internal import CApusSystem
internal import Glibc

package struct ProcessorTime: Sendable {
    /// The values of `RUSAGE_SELF`, `RUSAGE_CHILDREN` and `RUSAGE_THREAD`. Swift does not import the last one.
    package enum Subject: Int32 {
        case process = 0
        case children = -1
        case thread = 1
    }

    package let systemSeconds: Double
    package let userSeconds: Double

    package init(of subject: Subject) {
        var usage = rusage()
        unsafe getrusage(subject.rawValue, &usage)
        func seconds(_ time: timeval) -> Double { Double(time.tv_sec) + Double(time.tv_usec) / 1e6 }
        (systemSeconds, userSeconds) = (seconds(usage.ru_stime), seconds(usage.ru_utime))
    }
}
