// Tests single decisions of the autopilot, and its messages. `AutopilotRunTests` lets whole clusters run.

import ApusProtocol
import Testing

@testable import ApusCluster
@testable import ApusCoordination

@Suite struct `The autopilot` {
    private var random = SeededGenerator(seed: 33)

    /// Returns shards with equal shares. Each list has the zones of a primary and of its replicas.
    private mutating func members(_ shards: [[String]]) -> [Fleet.Member] {
        shards.enumerated().flatMap { rank, zones in
            let (primary, shard) = (NodeID.random(using: &random), ShardID.random(using: &random))
            return zones.enumerated().map { index, zone in
                var place = ClusterLayout.Member(
                    id: index == 0 ? primary : .random(using: &random),
                    name: "n\(rank)\(index)",
                    host: "h\(rank)\(index)"
                )
                (place.zone, place.primary) = (zone, index == 0 ? nil : primary)
                if index == 0 {
                    place.slots = SlotSet(slotCount * rank / shards.count..<slotCount * (rank + 1) / shards.count)
                }
                return Fleet.Member(place: place, shard: shard, report: Report(flags: index == 0 ? [] : .isInStep))
            }
        }
    }

    /// Gossip about a new member can make all regular PINGs to it unnecessary.
    @Test func `asks for the PONG that the link of a handshake lacks`() throws {
        var (subject, peer) = (Subject(), Peer("a"))
        peer.header.handOver = .isCapable
        _ = try subject.join(peer)
        let index = try #require(subject.state.nodes.index(of: peer.id))
        let link = try #require(subject.state.nodes[index].outbound)

        let isSentAtOnce = subject.state.core.send(AutopilotMessage.farewell, to: index)
        subject.settle()
        #expect(!isSentAtOnce && subject.sent(.ping) == [link])

        subject.answer(as: [peer])
        let isSentLater = subject.state.core.send(AutopilotMessage.farewell, to: index)
        #expect(isSentLater)
    }

    /// Another member coordinates, so this node has no other reason to send the newcomer a PING.
    @Test func `can drain a member one tick after its handshake`() throws {
        var subject = Subject(nodeTimeout: .seconds(15)) { ($0.autopilot.isOn, $0.isBusAuthenticated) = (true, true) }
        var (owner, newcomer) = (Peer("a"), Peer("b", ip: "10.0.0.3"))
        (owner.header.handOver, newcomer.header.handOver) = (.isCapable, .isCapable)
        (owner.header.slots, owner.header.configEpoch) = (SlotSet(0..<slotCount), 1)
        _ = try subject.join(owner)
        subject.live(.seconds(3), with: [owner])
        _ = try subject.join(newcomer)

        subject.live(.milliseconds(100), with: [owner, newcomer])

        #expect(throws: Never.self) { try Autopilot.drain("\(newcomer.id)", isOn: true, &subject.state.core) }
    }

    @Test mutating func `spreads the primaries, beginning at the end of a chain`() {
        let fleet = Fleet(members([["a", "b"], ["a", "b"], ["b", "c"]]))

        #expect(Balancer(fleet).spreadPrimaries()?.sentence == "Make n21 the primary in place of n20.")
        #expect(Balancer(Fleet(members([["a", "b"], ["a", "b"], ["b", "a"]]))).spreadPrimaries() == nil)
    }

    @Test mutating func `balances only what lasts, and gives nothing back`() {
        var members = members([["a", "b"], ["b", "c"], ["c", "a"]])
        for (index, load) in [(0, 900), (2, 100), (4, 200)] { members[index].report?.usage.load = load }
        var (coordinator, configuration) = (AutopilotCoordinator(firstRound: 0), ClusterConfiguration(port: 7000))
        configuration.autopilot.balancingDelay = .seconds(100)
        func sentence(atSecond second: Int64) -> String? {
            coordinator.decide(Fleet(members), configuration, at: Instant(milliseconds: second * 1000))?.sentence
        }

        #expect([0, 99, 100, 110].map(sentence) == ["", "", "Move heavy slots from n00 to n10.", ""])

        members[0].report?.flags = .hasShed
        for (index, load) in [(0, 0), (2, 600), (4, 600)] { members[index].report?.usage.load = load }
        #expect([200, 400].map(sentence) == [nil, nil])
    }

    @Test mutating func `moves no slots to a node that would have to evict keys`() {
        var members = members([["a"], ["a"], ["a"]])
        members[0].report = Report(flags: .isDraining)
        members[0].report?.usage.dataBytes = 1 << 30
        for index in 1...2 { members[index].report?.usage.freeBytes = 1 << 20 }

        let decision = Policy(Fleet(members), replicaCount: 0, writeQuorum: 0).next()

        #expect(decision?.step == nil && decision?.reason.hasSuffix("below its maxmemory.") == true)
    }

    @Test mutating func `drains into the shards that have room and can serve`() {
        var members = members([["a"], ["a"], ["a"], ["a"]])
        members[0].report = Report(flags: .isDraining)
        members[0].report?.usage.dataBytes = 1 << 30
        members[1].report?.usage.freeBytes = 1 << 20
        members[2].report?.flags = .cannotServe

        let decision = Policy(Fleet(members), replicaCount: 0, writeQuorum: 0).next()

        #expect(decision?.sentence.hasSuffix("from n00 to n30.") == true)
    }

    @Test func `moves the largest slots that fit, if the planned ones do not`() {
        var costs = SlotCosts()
        costs.bytes[0..<4] = [100, 700, 200, 5000]
        let (owned, planned) = (SlotSet(0..<4), SlotSet(2..<4))

        #expect(costs.slots(fitting: 7000, preferring: planned, among: owned) == planned)
        #expect(costs.slots(fitting: 1000, preferring: planned, among: owned) == SlotSet([0, 1]))
        #expect(costs.slots(fitting: 100, preferring: planned, among: owned).isEmpty)
    }

    /// Returns the slots that leave a shard with two large slots, 0 and 1, and a hundred light ones.
    private func shed(toWeight target: Int, room: Int? = nil, byLoad: Bool = false) -> SlotSet {
        var costs = SlotCosts()
        for slot in 0..<102 { costs.bytes[slot] = slot < 2 ? 3000 : 20 }
        if byLoad { (costs.time, costs.bytes) = (costs.bytes, costs.time) }
        let shedding = Shedding(memory: byLoad ? 0 : 8000, load: byLoad ? 8000 : 0, target: target, room: room)
        return shedding.choose(among: SlotSet(0..<102), by: costs)
    }

    @Test(arguments: [0, 2100, 4000], [false, true]) func `parts two large slots`(target: Int, byLoad: Bool) {
        #expect(shed(toWeight: target, byLoad: byLoad) == SlotSet([1]))
    }

    @Test func `moves light slots in place of a large one that does not fit`() {
        #expect(shed(toWeight: 2000, room: 3000) == SlotSet(2..<102))
    }

    @Test func `keeps a large slot that would only turn the difference around`() {
        var costs = SlotCosts()
        costs.bytes[0..<2] = [1000, 1000]

        #expect(Shedding(memory: 2000, load: 0, target: 950).choose(among: SlotSet(0..<9), by: costs).isEmpty)
    }

    @Test(arguments: [0, 1]) mutating func `keeps three shards after a drain and a death`(quorum: Int) {
        var members = members([["a", "b"], ["b", "c"], ["c", "a"]])
        members[0].report?.flags = .isDraining
        (members[1].report, members[1].isExpired) = (nil, true)

        let decision = Policy(Fleet(members), replicaCount: 1, writeQuorum: quorum).next()

        #expect(quorum == 0 ? decision?.sentence.hasSuffix("a replica of n00.") == true : decision?.step == nil)
    }

    @Test mutating func `gives a shard the new node at the address of its dead replica`() {
        var members = members([["a", "b"], ["b", "c"], ["c", "a"], ["c"], ["a"]])
        for index in [6, 7] { members[index].place.slots = SlotSet() }
        (members[1].report, members[1].isExpired, members[1].successor) = (nil, true, members[7].id)

        #expect(
            Policy(Fleet(members), replicaCount: 1, writeQuorum: 1).next()?.sentence == "Make n40 a replica of n00."
        )
    }

    @Test mutating func `gives a draining shard its write quorum back, and then moves its slots`() {
        var members = members([["a", "b"], ["b", "c"], ["c", "a"], ["a", "b"], ["c"]])
        func sentence(quorum: Int) -> String {
            Policy(Fleet(members), replicaCount: 1, writeQuorum: quorum).next()?.sentence ?? ""
        }
        members[0].report?.flags = .isDraining
        members[1].report = nil
        members[1].isExpired = true
        members[8].place.slots = SlotSet()

        #expect(sentence(quorum: 0).contains("from n00 to"))
        #expect(sentence(quorum: 1) == "Make n40 a replica of n00.")

        var place = members[8].place
        place.primary = members[0].id
        members[8] = Fleet.Member(place: place, shard: members[0].shard, report: Report(flags: .isInStep))
        #expect(sentence(quorum: 1).contains("from n00 to"))
    }

    @Test mutating func `keeps a draining replica that the write quorum needs`() {
        var members = members([["a", "b"], ["b", "c"], ["c", "a"]])
        members[1].report?.flags.insert(.isDraining)

        #expect(Policy(Fleet(members), replicaCount: 1, writeQuorum: 1).next()?.step == nil)
        #expect(Policy(Fleet(members), replicaCount: 1, writeQuorum: 0).next()?.sentence == "Make n01 an empty node.")
    }

    @Test mutating func `says why a drained primary with keys stays`() {
        var members = members([["a"], ["b"], ["c"], ["a"]])
        let given = exchange(&members[3].place.slots, with: SlotSet())
        members[2].place.slots.formUnion(given)
        members[3].report?.flags = [.isDraining, .holdsKeys]

        let decision = Policy(Fleet(members), replicaCount: 0, writeQuorum: 0).next()

        #expect(decision?.step == nil)
        #expect(decision?.reason == "n30 is draining, and still has keys, although it has no slot.")
        members[3].report?.flags = .isDraining
        #expect(Policy(Fleet(members), replicaCount: 0, writeQuorum: 0).next()?.reason == "It is drained.")
    }

    @Test mutating func `frees a replica whose primary was forgotten`() {
        var members = members([["a"], ["b"], ["c"], ["a", "b"]])
        members.remove(at: 3)
        members[3].place.primary = members[3].id

        #expect(Policy(Fleet(members), replicaCount: 0, writeQuorum: 0).next()?.reason == "Its primary was forgotten.")
    }

    @Test mutating func `reads its messages back, and survives damaged ones`() {
        let (id, slots) = (NodeID.random(using: &random), SlotSet([1, 2, 3, 16383]))
        let messages: [AutopilotMessage] = [
            .survey(round: 7, PauseSwitch(), AutopilotStatus(state: .working, step: "A step.", reason: "")),
            .report(round: .max, Report(flags: [.isOn, .isBusy], role: "-")), .order(round: 1, .move(slots, to: id)),
            .order(round: 1, .move(slots, to: id, room: 5)), .order(round: 1, .follow(nil)),
            .order(round: 1, .shed(to: id, Shedding(memory: 1, load: 2, target: 3))),
            .proposal(Promise(name: id, founder: id, part: .primary(slots, epoch: 9))), .promise(name: id),
            .verdict(name: id, isFormed: true), .drain(false), .farewell,
        ]
        let pieces = ["", " ", "\n", "-", ":", ",", "9223372036854775807", "-9223372036854775808"].map {
            Array($0.utf8)
        }
        for message in messages {
            #expect(AutopilotMessage(message.message) == message)
            for _ in 0..<200 {
                var payload = message.message.payload
                let start = Int.random(in: 0...payload.count, using: &random)
                payload.replaceSubrange(
                    start..<min(start + 2, payload.count),
                    with: pieces.randomElement(using: &random) ?? []
                )
                let read = AutopilotMessage(
                    ModuleMessage(module: message.message.module, type: message.message.type, payload: payload)
                )
                #expect(read.flatMap { AutopilotMessage($0.message) } == read)
            }
        }
    }
}
