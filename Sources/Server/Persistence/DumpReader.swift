// Chooses the RDB version of a snapshot. Redis and Valkey have different versions for hash fields with an expiry, and
// neither reads that of the other.

internal import ApusConfiguration
internal import ApusPersistence

/// The kind of server or program that will read a snapshot.
enum DumpReader {
    /// The snapshot is a file or a backup, so its reader is unknown.
    case file
    /// A replica that has not announced a version. Redis never does.
    case redis
    case valkey8
    /// A replica of Valkey from version 9 on, or of Apus.
    case valkey9

    /// Returns the version that is nearest to `rdb-min-version`, among those that fit the reader and the data.
    func version(_ configuration: Configuration, hasVolatileFields: Bool) -> RDBVersion {
        let chosen = RDBVersion(configuration.leastDumpVersion.number)
        switch self {
        case .file: return hasVolatileFields && !chosen.isOnlyOfRedis ? .valkey9 : chosen
        case .redis:
            if hasVolatileFields { return chosen.isOnlyOfRedis ? chosen : .redis74 }
            return chosen == .valkey9 ? .redis7 : chosen
        case .valkey8, .valkey9:
            if hasVolatileFields { return .valkey9 }
            return chosen.isOnlyOfRedis || chosen == .valkey9 && self == .valkey8 ? .valkey8 : chosen
        }
    }
}
