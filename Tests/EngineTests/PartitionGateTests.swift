// Tests how long commands wait for busy partitions.

import Testing

@testable import ApusEngine

@Suite struct `A partition gate` {
    private func session() -> Session { Session(id: 1, worker: 0, now: 0) }

    @Test func `stops spinning after two failures, until a lock succeeds`() {
        var gate = PartitionGate(mustTake: true)
        func mode() -> PartitionGate.WaitMode {
            gate.waitMode(for: session(), partitionCount: 1, isLoading: false, isStalled: false)
        }

        gate.noteFailure(of: session(), partitionCount: 1, after: .short)
        #expect(mode() == .short)
        gate.noteFailure(of: session(), partitionCount: 1, after: .short)
        #expect(mode() == .none)
        gate.noteSuccess(of: session())
        #expect(mode() == .short)
    }

    @Test(arguments: [
        (999, 2, false, false, false), (1000, 2, false, false, true), (1000, 1, false, false, false),
        (1000, 2, false, true, false), (1, 2, true, false, true),
    ])
    func `waits without a limit only for several partitions, and never in a stall`(
        failureCount: Int,
        partitionCount: Int,
        isLoading: Bool,
        isStalled: Bool,
        isEndless: Bool
    ) {
        var gate = PartitionGate(mustTake: true)
        let session = session()
        for _ in 0..<failureCount { gate.noteFailure(of: session, partitionCount: partitionCount, after: .none) }

        let mode = gate.waitMode(
            for: session,
            partitionCount: partitionCount,
            isLoading: isLoading,
            isStalled: isStalled
        )

        #expect(mode == (isEndless ? .endless : .none))
    }
}
