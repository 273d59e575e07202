// Tells which messages and records a member understands. A node uses one only after its receiver has announced that.

/// A number in each header, which rises with each release that adds a `ClusterFeature`. A level includes all lower ones.
public struct FeatureLevel: RawRepresentable, Comparable, Sendable {
    public let rawValue: UInt8

    public init(rawValue: UInt8) { self.rawValue = rawValue }

    /// Redis, Valkey, and Apus before 1.1.
    public static let basic = FeatureLevel(rawValue: 0)
    public static let apus11 = FeatureLevel(rawValue: 1)
    public static let apus12 = FeatureLevel(rawValue: 2)
    public static let apus13 = FeatureLevel(rawValue: 3)
    public static let apus14 = FeatureLevel(rawValue: 4)
    public static let current = apus14

    public static func < (one: Self, other: Self) -> Bool { one.rawValue < other.rawValue }

    public func supports(_ feature: ClusterFeature) -> Bool { self >= feature.level }
}

/// An ability of a node on which other members rely.
public enum ClusterFeature: Sendable {
    /// The node keeps the records of transactions across shards, also as a replica.
    case transactions
    /// The node runs the calls of scripts across shards, and knows their records.
    case scriptsAcrossShards
    /// The node accepts gateway links whose bytes are signed with `cluster-secret`.
    case signedLinks
    /// The node accepts the third version of gateway links, on which a gateway shows and controls the whole cluster.
    case clusterView
    /// The node takes the archive's time from the bus and from MIGRATE.
    case logicalClock
    /// The node has the dictionaries of search, and all options of FT.CREATE.
    case fullSearch
    /// The node takes the steps with which a part of a pipeline runs as one transaction.
    case pipelineRuns
    /// The node runs several calls of a script in one step.
    case batchedCalls
    /// The node sends its scripts to a gateway that lacks them.
    case scriptSearch
    /// The node can look for the entries of XREAD and XREADGROUP without reading them.
    case streamPeeks
    /// The node keeps single-shard databases, and can lock one database alone.
    case placement
    /// The node keeps the record of a standby, and runs its batches.
    case standby
    /// The node has the commands of Redis 8.12 and Valkey 9.2, and can hold what they make.
    case commandsOf13
    /// The node may answer `commit` before its write quorum, and confirms such commits later.
    case earlyCommits
    /// The node keeps its promises to a primary for the node timeout that the primary names.
    case namedTimeouts
    /// The node takes the reports of sick members, and answers those of its primary.
    case fitness
    /// The node tells a publisher which messages it wants.
    case channelFilters
    /// The node announces its caches.
    case cacheDatabases
    /// The node understands that a database of a shard is too full for the call of a script.
    case databaseLimits

    var level: FeatureLevel {
        switch self {
        case .transactions: .apus11
        case .scriptsAcrossShards, .signedLinks, .clusterView, .logicalClock, .fullSearch: .apus12
        case .pipelineRuns, .batchedCalls, .scriptSearch, .streamPeeks, .placement, .standby, .commandsOf13: .apus13
        case .earlyCommits, .namedTimeouts, .fitness, .channelFilters, .cacheDatabases, .databaseLimits: .apus14
        }
    }
}

extension MembershipMark {
    /// The level of the sender. Versions 1.1 and 1.2 leave its byte empty, and know only the bits of the status.
    var featureLevel: FeatureLevel {
        get {
            let shown: FeatureLevel =
                status.contains(.isApus12) ? .apus12 : status.contains(.isApus11) ? .apus11 : .basic
            return max(shown, statedLevel)
        }
        set {
            statedLevel = newValue
            if newValue >= .apus11 { status.formUnion(.isApus11) }
            if newValue >= .apus12 { status.formUnion(.isApus12) }
        }
    }
}

extension SlotMap.Member {
    /// False also for this node, and for a member that has announced nothing yet.
    public func supports(_ feature: ClusterFeature) -> Bool { featureLevel?.supports(feature) == true }
    /// False also for these.
    public func lacks(_ feature: ClusterFeature) -> Bool { featureLevel?.supports(feature) == false }
}

extension SlotMap {
    /// Whether no member is known to lack a feature. One that has been silent since the start gets no link anyway.
    public func supports(_ feature: ClusterFeature) -> Bool { featureLevel.supports(feature) }
}
