import ApusCluster
import ApusProtocol
import Testing

@testable import ApusAdmin

@Suite struct `The damage of a cluster` {
    var nodes = healthyNodes()

    @Test mutating func `one dead primary needs no operator`() {
        nodes[7]?.isUp = false

        #expect(damage(of: nodes).isElecting && !damage(of: nodes).needsOperator)
    }

    @Test mutating func `a replica with the data of another shard is no copy`() {
        for number in 7...9 { nodes[number]?.isUp = false }
        nodes[2] = TestNode(number: 2, primary: 7, data: 1, offset: 9000)

        let shard = damage(of: nodes).shards[2]

        #expect(shard.isLost && shard.leader?.number == 2)
    }

    @Test mutating func `a replica that was lent is still a copy of its former shard`() {
        for number in [1, 3, 7, 8, 9] { nodes[number]?.isUp = false }
        nodes[2] = TestNode(number: 2, primary: 7, data: 1)

        let shards = damage(of: nodes).shards

        #expect(shards[0].copies.map(\.number) == [2] && shards[2].isLost && shards[2].leader == nil)
    }

    @Test mutating func `the copy with the greatest offset of one timeline leads`() {
        nodes[7]?.isUp = false
        nodes[9]?.offset = 101

        #expect(damage(of: nodes).shards[2].copies.map(\.number) == [9, 8])
    }

    @Test mutating func `a greater offset on a timeline that was replaced does not lead`() {
        nodes[7]?.isUp = false
        nodes[8] = TestNode(number: 8, primary: 7, data: 7, offset: 900, info: ["data_timeline": "a"])
        nodes[9]?.info = ["data_timeline": "b"]
        let ranks: ShardCopy.Ranks = [0xA: .init(epoch: 3, startTime: 50), 0xB: .init(epoch: 4, startTime: 40)]

        #expect(damage(of: nodes, ranks: ranks).shards[2].leader?.number == 9)
    }

    @Test(arguments: [(branch: 80, leader: 9), (branch: 101, leader: 8)])
    mutating func `without an archive, a later history leads if it has changes`(branch: Int, leader: Int) {
        nodes[7]?.isUp = false
        nodes[8] = TestNode(number: 8, primary: 7, data: 7, offset: 900, info: ["master_replid": "old"])
        nodes[9]?.info = ["master_replid": "new", "master_replid2": "old", "second_repl_offset": "\(branch)"]

        #expect(damage(of: nodes).shards[2].leader?.number == leader)
    }
}

@Suite struct `The plan of a recovery` {
    var nodes = healthyNodes()

    func plan(quorum: Int = 1) -> RecoveryPlan {
        let damage = damage(of: nodes, quorum: quorum)
        let lost = damage.shards.filter(\.isLost).reduce(into: SlotSet()) { $0.formUnion($1.slots) }
        return RecoveryPlan(damage, lostSlots: lost, partialSlots: SlotSet())
    }

    @Test mutating func `the other shards share lost slots`() {
        for number in 7...9 { nodes[number]?.isUp = false }

        #expect(plan().shards.map(\.newSlots.count) == [2731, 2731] && plan().thinShards.isEmpty)
    }

    @Test(arguments: [true, false]) mutating func `spares make a shard only if they know each other`(areKnown: Bool) {
        for number in 7...9 { nodes[number]?.isUp = false }
        nodes[10] = TestNode(number: 10, strangers: areKnown ? [] : [11])
        nodes[11] = TestNode(number: 11)

        #expect(plan().shards.map(\.newSlots.count) == (areKnown ? [0, 0, 5462] : [2731, 2731]))
    }

    @Test mutating func `a shard without replicas borrows one, or lowers its quorum`() {
        for number in [8, 9] { nodes[number]?.isUp = false }
        #expect(plan().shards.map(\.replicas.count).sorted() == [1, 1, 2] && plan().thinShards.isEmpty)
        #expect(plan(quorum: 2).thinShards.map(\.primary.number) == [7])
    }

    @Test(arguments: 0...2) mutating func `after any loss, each slot has one owner and each copy counts`(quorum: Int) {
        nodes[10] = TestNode(number: 10)
        for mask in 1..<1 << 8 {
            // The nodes of the first shard fail together.
            for number in 1...10 { nodes[number]?.isUp = mask & 1 << max(0, number - 3) != 0 }

            let plan = plan(quorum: quorum)

            let owned = plan.shards.flatMap { [$0.newSlots, $0.former?.slots ?? SlotSet()] }
            #expect(owned.map(\.count).reduce(0, +) == slotCount)
            #expect(owned.reduce(into: SlotSet()) { $0.formUnion($1) }.count == slotCount)
            for shard in plan.damage.shards {
                let hasCopy = (0...2).contains { nodes[shard.owner.number + $0]?.isUp == true }
                #expect(shard.slots.overlaps(plan.lostSlots) != hasCopy)
            }
        }
    }
}
