// Tests which clients get messages with a batch, and how long a worker pauses after it.

import ApusEngine
import Testing

@testable import ApusServer

@Suite struct `A push batch` {
    @Test func `has each client once, and takes it again after its turn`() {
        var batch = PushBatch()
        let (first, second) = (makeClient(1), makeClient(2))
        for client in [first, second, first] { batch.add(client) }

        var ids = [batch.next()?.id]
        batch.add(first)
        ids += (0..<3).map { _ in batch.next()?.id }

        #expect(ids == [1, 2, 1, nil] && batch.isEmpty)
    }

    @Test(arguments: [(99, false), (100, true)])
    func `is large from a hundred clients on`(count: Int, isLarge: Bool) {
        var batch = PushBatch()

        for id in 0..<count { batch.add(makeClient(Int64(id))) }

        #expect(batch.isLarge == isLarge)
    }

    @Test(arguments: [(3000, 3000), (50_000_000, 10_000_000)] as [(Int64, Int64)])
    func `pauses as long as it took, and at most 10 ms`(duration: Int64, pause: Int64) {
        var batch = PushBatch()

        batch.pause(afterBatchFrom: 0, to: duration)

        #expect(batch.remainingPause(at: duration) == pause)
        #expect(batch.remainingPause(at: duration + pause + 1) == 0)
    }
}
