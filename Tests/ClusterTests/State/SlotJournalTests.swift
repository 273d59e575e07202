// Tests that a node records why it has a slot, and that the record outlasts a crash.

import ApusCoordination
import ApusProtocol
import Testing

@testable import ApusCluster

@Suite struct `The journal of slots` {
    private static let (other, shard) = (String(repeating: "b", count: 40), String(repeating: "c", count: 40))

    private func restored(_ text: String, at now: Instant) throws -> ClusterState {
        ClusterState(
            restoring: try NodesConfiguration(parsing: Array(text.utf8), busUsesTLS: false),
            configuration: ClusterConfiguration(port: 7000),
            random: SeededGenerator(seed: 1),
            at: now
        )
    }

    @Test func `tells a move from an assignment, also after a restart`() throws {
        let (now, own) = (Instant(milliseconds: 1000), String(repeating: "a", count: 40))
        var state = try restored(
            """
            \(own) :7000@17000 myself,master - 0 0 1 connected 0
            \(Self.other) 10.0.0.2:7000@17000,,shard-id=\(Self.shard) master - 0 0 2 connected 1-2
            vars currentEpoch 2 lastVoteEpoch 0

            """,
            at: now
        )

        try state.setSlot(1, .importing(from: Self.other), at: now)
        try state.setSlot(1, .node(own, holdsKeys: true), at: now)
        try state.setSlot(2, .node(own, holdsKeys: false), at: now)
        try state.addSlots([3], at: now)

        let source = NodeID(Self.shard).map(ShardID.init)
        let expected = [SlotEvent(SlotSet([1]), .took(0, from: source)), SlotEvent(SlotSet([2, 3]), .assigned)]
        #expect(state.slotMap.journal.events == expected)
        #expect(try restored(state.nodesConfiguration, at: now).slotMap.journal.events == expected)
    }

    @Test func `keeps the source of old moves, and the names of the newest`() {
        var journal = SlotJournal()
        let source = NodeID(Self.shard).map(ShardID.init)

        for slot in 1...100 { journal.add(SlotEvent(SlotSet([slot]), .took(MoveID(slot), from: source))) }

        #expect(journal.events.map(\.cause.move).sorted() == [0] + (85...100))
        #expect(journal.events.contains(SlotEvent(SlotSet(1...84), .took(0, from: source))))
    }
}
