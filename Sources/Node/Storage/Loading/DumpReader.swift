// Chooses the RDB version of a snapshot. Redis and Valkey have different versions for hash fields with an expiry, and
// neither reads that of the other. Arrays, expiring set members and blessed keys need a version of Redis.

package import ApusCommands
package import ApusConfiguration
internal import ApusKeyspace
package import ApusPersistence

/// The properties of the data that limit the choice of a version.
package struct DumpContents {
    /// Whether a hash has a field with an expiry.
    package let hasVolatileFields: Bool
    /// The version that the newest type or flag needs; nil if every version has all types.
    package let versionOfTypes: RDBVersion?

    /// - Parameter call: a call that has locked all partitions.
    package init(_ call: Call) {
        hasVolatileFields = call.keyspaces.contains { keyspace in
            (0..<call.databaseCount).contains {
                keyspace.volatileCollectionCount(in: $0) > keyspace.volatileSetCount(in: $0)
            }
        }
        let versions = call.keyspace.boxedTypes.compactMap { ($0 as? any StoredValue.Type)?.format.leastVersion }
        let needsRedis812 = call.keyspaces.contains { keyspace in
            keyspace.blessedCount > 0 || keyspace.usedDatabases.contains { keyspace.volatileSetCount(in: $0) > 0 }
        }
        versionOfTypes = needsRedis812 ? .redis812 : versions.filter(\.isOnlyOfRedis).max { $0.number < $1.number }
    }
}

/// The kind of server or program that will read a snapshot.
package enum DumpReader {
    /// The snapshot is a file or a backup, so its reader is unknown.
    case file
    /// A replica that has not announced a version. Redis never does.
    case redis
    case valkey8
    /// A replica of Valkey from version 9 on, or of Apus.
    case valkey9

    /// Returns the version that is nearest to `rdb-min-version`, among those that fit the reader and the data.
    package func version(_ configuration: Configuration, for contents: DumpContents) -> RDBVersion {
        if let needed = contents.versionOfTypes { return needed }
        let (chosen, hasVolatileFields) = (
            RDBVersion(configuration.leastDumpVersion.number), contents.hasVolatileFields
        )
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
