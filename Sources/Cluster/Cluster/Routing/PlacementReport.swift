// Each node announces the placement of its data, and the owners of slots decide that of the cluster.

public import ApusProtocol

public enum PlacementReport: Equatable, Sendable {
    case rule(PlacementRule)
    /// The node has no data yet, and its configuration asks for this placement.
    case proposal(Placement)
    /// The same, but its files may still turn out to have data.
    case loading(Placement)

    /// That of a node with an older version.
    public static let initial = PlacementReport.rule(.initial)

    var placement: Placement {
        switch self {
        case .rule(let rule): rule.placement
        case .proposal(let placement), .loading(let placement): placement
        }
    }

    /// Returns the rule of a cluster; nil while that is open. Data win over proposals, and newer rules over older ones.
    ///
    /// - Parameter reports: that of each owner of slots; nil if it has not been heard.
    static func rule(among reports: [PlacementReport?], isServing: Bool) -> PlacementRule? {
        var (rules, proposals) = ([PlacementRule](), [PlacementRule]())
        for report in reports {
            if case .rule(let rule) = report { rules.append(rule) }
            if case .proposal(let placement) = report { proposals.append(PlacementRule(placement, version: 1)) }
        }
        return rules.max() ?? (isServing && proposals.count == reports.count ? proposals.max() : nil)
    }
}

extension PlacementReport {
    private static let extensionType: UInt16 = 0x4153

    init?(_ item: PingExtension) {
        guard case .unknown(Self.extensionType, let content) = item,
            let rule = PlacementRule(encoded: content.dropFirst(4))
        else { return nil }
        self = content[0] == 0 ? .rule(rule) : content[0] == 1 ? .proposal(rule.placement) : .loading(rule.placement)
    }

    /// A byte for the case, three zeros, and a rule.
    var pingExtension: PingExtension {
        let (kind, rule): (UInt8, PlacementRule) =
            switch self {
            case .rule(let rule): (0, rule)
            case .proposal: (1, PlacementRule(placement, version: 0))
            case .loading: (2, PlacementRule(placement, version: 0))
            }
        return .unknown(type: Self.extensionType, content: [kind, 0, 0, 0] + rule.encoded)
    }
}

extension ClusterCore {
    var ownPlacement: PlacementReport { myself.reported.placement ?? .initial }

    var placementRule: PlacementRule? {
        let owners = nodes.indices.filter { !nodes[$0].slots.isEmpty }
        let reports = owners.map { $0 == .myself ? ownPlacement : nodes[$0].reported.placement }
        return PlacementReport.rule(among: reports, isServing: health == .ok)
    }

    /// Until the cluster has a rule, a node goes by its own.
    var placement: Placement { placementRule?.placement ?? ownPlacement.placement }

    mutating func note(_ report: PlacementReport, of index: NodeIndex) {
        guard case let former = exchange(&nodes[index].reported.placement, with: report), former != report else {
            return
        }
        // A cluster without single-shard databases needs no new map.
        guard report != former ?? .initial || ownPlacement != .initial else { return }
        schedule(index == .myself ? [.slotMap, .pongBroadcast] : .slotMap)
    }

    /// Applies the extensions of a heartbeat. It has no report if its sender does not know the level of this node yet.
    mutating func notePlacement(in extensions: [PingExtension], of sender: NodeIndex) {
        let isOlder = nodes[sender].reported.featureLevel?.supports(.placement) == false
        guard let report = extensions.lazy.compactMap(PlacementReport.init).first ?? (isOlder ? .initial : nil) else {
            return
        }
        note(report, of: sender)
    }
}
