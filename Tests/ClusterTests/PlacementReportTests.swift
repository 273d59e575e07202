// Tests how the owners of slots decide the placement of their cluster.

import ApusProtocol
import Testing

@testable import ApusCluster

@Suite struct `The rule of a cluster` {
    private static let queues = Placement(DatabaseRanges([8...15]).mask)
    private static let first = PlacementRule(queues, version: 1)
    private static let later = PlacementRule(.spread, version: 2)
    private static let cases: [([PlacementReport?], PlacementRule?)] = [
        ([.proposal(queues), .proposal(queues)], first), ([.proposal(queues), nil], nil),
        ([.proposal(queues), .loading(queues)], nil), ([.proposal(queues), .initial], .initial),
        ([.initial, .rule(first), nil], first), ([.rule(later), .rule(first), .proposal(queues)], later), ([], nil),
    ]

    @Test(arguments: cases)
    func `comes from data, or from the proposals of all owners`(reports: [PlacementReport?], expected: PlacementRule?) {
        #expect(PlacementReport.rule(among: reports, isServing: true) == expected)
        for case let report? in reports { #expect(PlacementReport(report.pingExtension) == report) }
    }

    @Test func `is open while the cluster forms`() {
        #expect(PlacementReport.rule(among: [.proposal(Self.queues)], isServing: false) == nil)
    }
}
