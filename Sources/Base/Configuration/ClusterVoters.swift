// The values of `cluster-voters`.

/// The nodes that vote in elections, and count for the majority and the lease.
public enum ClusterVoters: String, Choice {
    case primaries, all
}
