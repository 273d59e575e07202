import Testing

@testable import ApusCluster

@Suite struct `The timeline` {
    private let node = NodeID(String(repeating: "a", count: 40))!
    private let start = Instant(milliseconds: 0)

    @Test func `keeps only the newest entries`() {
        var timeline = Timeline()
        for number in 1...1000 { timeline.add(Incident(.note, node: node, text: "\(number)"), at: start) }
        #expect(timeline.entries(after: 0).count == Timeline.capacity)
        #expect(timeline.entries(after: 998).map(\.incident.text) == ["999", "1000"])
    }

    @Test func `merges the slots of recent moves under a new id`() {
        var timeline = Timeline()
        for slot in 0..<100 {
            timeline.add(Incident(.moving, node: node, slots: SlotSet([slot])), at: start)
            timeline.add(Incident(.moved, node: node, slots: SlotSet([slot])), at: start)
        }
        timeline.add(Incident(.moved, node: node, slots: SlotSet([100])), at: start + .seconds(5))
        #expect(
            timeline.entries(after: 0).map { "\($0.id): \($0.incident.slots)" } == [
                "199: 0-99", "200: 0-99", "201: 100",
            ]
        )
    }
}
