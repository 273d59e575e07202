import ApusCluster
import ApusConfiguration
import ApusCoordination
import ApusTransactions
import Testing

@testable import ApusAdmin

@Suite struct `The states of a recovery` {
    /// It has the logical times from 50 to 900, and its logs end at the offset 200.
    struct Source: RecoverySource {
        let title = "the archive"
        var hasChanges = true

        func states(of slots: SlotSet, until time: Int64) throws -> [SourceState] {
            guard time == 0 || time >= 50 else { throw AdminError("Too early.") }
            var state = SourceState(of: slots, at: 0)
            (state.logicalTime, state.position) = (time == 0 ? 900 : time, ShardCopy(timeline: nil, offset: 200))
            return [state]
        }

        func transactions(of state: SourceState, open: [Record]) -> LostTransactions {
            .init(of: state.slots, open: open)
        }
        func withBackup(of: SourceState, _: LostTransactions, _ body: (String) throws -> Void) throws { try body("") }
        func losses(on node: NodeID) -> [DataLoss] { [] }
        func ranks() -> ShardCopy.Ranks { [:] }
        func hasChanges(in state: SourceState, after position: ShardCopy) -> Bool { hasChanges }
        func definitions(of state: SourceState, isForeign: Bool) -> ClusterDefinitions? { nil }
        func grows(withinSeconds seconds: Int) -> Bool { false }
    }

    let third = SlotSet(10922..<16384)
    var nodes = healthyNodes()

    func plan(gone: SlotSet = SlotSet(), after begun: RecoveryJournal? = nil, _ source: Source = Source()) throws
        -> RestorePlan
    {
        try RestorePlan(gone: gone, damage(of: nodes), after: begun, keepsTime: true, from: source)
    }

    func loss(at time: Int64) -> DataLoss {
        DataLoss(of: third, on: TestNode.id(7), logicalTime: time, unixMilliseconds: 1)
    }

    @Test(arguments: [(100, true, true), (100, false, false), (200, true, false)])
    mutating func `the archive replaces a copy only if it has further changes`(
        offset: Int,
        hasChanges: Bool,
        wins: Bool
    ) throws {
        nodes[7]?.isUp = false
        nodes[8]?.offset = offset

        #expect(try plan(Source(hasChanges: hasChanges)).slots == (wins ? third : SlotSet()))
    }

    @Test func `a loss keeps the present keys, and one from before the archive waits`() throws {
        var plan = try plan()
        for time: Int64 in [10, 300] { plan.add(loss(at: time), from: Source()) }

        #expect(plan.partialSlots == third && plan.states.map(\.lossTime) == [300])
        #expect(plan.losses == [loss(at: 300)] && plan.deferredLosses.map(\.loss) == [loss(at: 10)])
    }

    @Test(arguments: [(false, [300, 300]), (true, [900, 300])] as [(Bool, [Int64])])
    mutating func `a second run keeps its time, unless the keys that it has kept are gone`(
        wasPartial: Bool,
        times: [Int64]
    ) throws {
        for number in 7...9 { nodes[number]?.isUp = false }
        var begun = RecoveryJournal()
        (begun.slots, begun.partialSlots, begun.time) = (third, wasPartial ? third : SlotSet(), 300)

        var plan = try plan(gone: third, after: begun)
        plan.add(loss(at: 300), from: Source())

        #expect(plan.states.map(\.logicalTime) == times && plan.partialSlots.isEmpty)
    }
}
