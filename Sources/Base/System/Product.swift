// The server's name and version, and the Redis version that it is compatible with.

package enum Product {
    package static let name = "Apus"
    package static let version = "1.4.0"
    /// The Redis version that this server follows, unless `compatible-version` is set.
    package static let compatibleVersion = "7.2.4"
    /// The Redis version that this server writes into the header of its RDB files.
    package static let dumpWriterVersion = "7.0.15"
    /// The version that this server reports to its primary. A Valkey primary chooses the snapshot format by this
    /// version, and Apus can read the snapshots of Valkey 9.1.
    package static let snapshotReaderVersion = "9.1.0"
}
