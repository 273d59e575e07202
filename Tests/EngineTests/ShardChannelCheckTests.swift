// Tests when a worker looks for lost shard channels.

import ApusCluster
import Testing

@testable import ApusEngine

@Suite struct `The check of shard channels` {
    @Test func `runs once for each new slot map`() {
        var check = ShardChannelCheck()
        let (first, second) = (SlotMap(importing: SlotSet()), SlotMap(importing: SlotSet()))

        let begins = [first, first, second].map { check.begin(for: $0) }

        #expect(begins == [true, false, true])
    }
}
