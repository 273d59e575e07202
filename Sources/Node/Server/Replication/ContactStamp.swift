// Remembers across a restart when a replica last had all data of its primary. The times of its data files do not tell
// this, because it also writes them while it is cut off or has diverged.

internal import ApusConfiguration
internal import ApusSystem
internal import CApusSystem
internal import Glibc

/// An empty file beside nodes.conf, whose time of modification is the value.
struct ContactStamp {
    private let path: String

    init(_ configuration: Configuration) { path = configuration.clusterConfigFile + ".contact" }

    /// Stores a time in Unix milliseconds, if that is possible. Nil means that the data have diverged.
    func store(_ time: Int64?) {
        let file = unsafe open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0o644)
        guard file >= 0 else { return }
        let moment = timespec(tv_sec: Int((time ?? 0) / 1000), tv_nsec: Int((time ?? 0) % 1000) * 1_000_000)
        unsafe futimens(file, [moment, moment])
        close(file)
    }

    /// Returns when files that were written at `savedAt` had all data of the primary; nil if they have diverged.
    func limit(_ savedAt: Int64) -> Int64? {
        let stamp = Files.modificationTime(path) ?? savedAt
        return stamp > 0 ? min(stamp, savedAt) : nil
    }
}
