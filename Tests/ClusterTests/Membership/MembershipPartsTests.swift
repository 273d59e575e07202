// Tests the small types behind identity, secrets and open slots.

import ApusProtocol
import Testing

@testable import ApusCluster

@Suite struct `The texts of identity and open slots` {
    private let one = Peer("a").id
    private let other = Peer("b").id

    @Test func `are read as Valkey writes them`() {
        let slots = OpenSlots(text: "7<\(one),13>\(other),16384>\(one),8>short,")

        #expect(slots.setSlotArguments == [["7", "IMPORTING", "\(one)"], ["13", "MIGRATING", "\(other)"]])
    }

    @Test(arguments: 0..<20)
    func `survive random changes`(seed: UInt64) {
        var random = SeededGenerator(seed: seed)
        let cluster = ClusterID(at: Instant(milliseconds: 1), using: &random)
        for original in ["\(cluster)", "\(one),\(other)", "7<\(one),13>\(other),"] {
            for _ in 0..<50 {
                var characters = Array(original)
                let position = Int.random(in: characters.indices, using: &random)
                characters[position] = "0fF+-,<>é ".randomElement(using: &random) ?? "0"
                let text = String(characters.dropLast(.random(in: 0...1, using: &random)))

                #expect(OpenSlots(text: text).setSlotArguments.count <= 2)
                for name: Substring in ["clusterId", "formerMembers"] {
                    var (identity, copy) = (Identity(), Identity())
                    guard identity.read(name, text[...]) else { continue }
                    let words = identity.text.split(separator: " ")
                    let isRead = copy.read(words[0], words[1])
                    #expect(isRead && copy == identity, "seed \(seed): \(text)")
                }
            }
        }
    }

    @Test func `of a header survive encoding`() throws {
        var (random, header) = (SeededGenerator(seed: 1), Peer("a").header)
        let cluster = ClusterID(at: Instant(milliseconds: 1_800_000_000_000), using: &random)
        header.membership = MembershipMark(cluster: cluster, addressee: other.prefix, flags: [.holdsKeys, .isForced])
        let use = SlotUse(assigned: SlotSet(0..<100), withKeys: SlotSet([5]))
        header.traits = .extensions
        let message = BusMessage.full(header, .meet(Heartbeat(extensions: [use.pingExtension])))

        let decoded = try BusMessage(decoding: message.encoded()[...])

        #expect(decoded == message)
        #expect(decoded.body.heartbeat.flatMap(SlotUse.init(in:)) == use)
    }
}

@Suite struct `A log limiter` {
    @Test func `counts the lines that it omits`() {
        var (limiter, now) = (LogLimiter(), Instant(milliseconds: 0))

        let lines = (0..<100).compactMap { _ in limiter.admit("line", at: now) }
        now = now + .seconds(10)

        #expect(lines.count == 5)
        #expect(limiter.admit("line", at: now) == "line (95 similar lines were omitted)")
    }
}

@Suite struct `A link with a former secret` {
    private func ping(from peer: Peer, isFormer: Bool, _ subject: inout Subject) -> Bool {
        let link = subject.accept()
        if isFormer { subject.handle(.linkHasFormerSecret(link)) }
        subject.receive(.ping(Heartbeat()), from: peer, on: link)
        return subject.sent(.pong).contains(link)
    }

    @Test func `serves only members that have not shown the present one`() throws {
        var subject = Subject()
        _ = try subject.join(Peer("b"))
        subject.handle(.secretChanged(outdatedLinks: subject.state.linkViews.map(\.id)))
        #expect(subject.state.membersWithoutSecretCount == 1)

        let steps = [(Peer("c"), true), (Peer("b"), true), (Peer("b"), false), (Peer("b"), true)]
        let answers = steps.map { ping(from: $0, isFormer: $1, &subject) }

        #expect(answers == [false, true, true, false])
        #expect(subject.state.membersWithoutSecretCount == 0)
        #expect(subject.state.statistics.refusedLinks == 2)
    }
}

@Suite struct `The open slots of a replica` {
    private var subject = Subject()
    private var primary = Peer("b")
    private var other = Peer("c", ip: "10.0.0.3")

    init() throws {
        (primary.header.slots, other.header.slots) = (SlotSet(0..<10), SlotSet(10..<20))
        _ = try subject.join(primary)
        try subject.state.replicate("\(primary.id)", hasKeys: false, at: subject.now)
    }

    @Test mutating func `wait until the node at the other end is known`() throws {
        subject.state.followSetSlot(10, .importing(from: "\(other.id)"), at: subject.now)
        subject.settle()
        #expect(subject.state.slotMap.openSlots.isEmpty)

        _ = try subject.join(other)

        #expect(subject.state.slotMap.openSlots.importing == [10: other.id])
    }

    @Test mutating func `become its own if the primary has finished the import and died`() throws {
        _ = try subject.join(other)
        for slot in [10, 11] { subject.state.followSetSlot(slot, .importing(from: "\(other.id)"), at: subject.now) }
        subject.state.followSetSlot(10, .node("\(primary.id)", holdsKeys: true), at: subject.now)
        subject.settle()

        try subject.state.failover(.takeOver, at: subject.now)
        subject.settle()

        #expect(subject.state.myself.slots == SlotSet(0..<11))
        #expect(subject.state.slotMap.openSlots.importing == [11: other.id])
    }
}
