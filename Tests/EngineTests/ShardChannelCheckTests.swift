// Tests when a worker looks for lost shard channels.

import Cluster
import Testing

@testable import Engine

@Suite struct `The check of shard channels` {
    @Test func `runs once for each new slot map`() {
        var check = ShardChannelCheck()
        let (first, second) = (SlotMap(importing: SlotSet()), SlotMap(importing: SlotSet()))

        let begins = [first, first, second].map { check.begin(for: $0) }

        #expect(begins == [true, false, true])
    }
}
