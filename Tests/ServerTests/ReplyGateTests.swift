// Tests when held replies may leave.

import ApusEngine
import Testing

@testable import ApusServer

@Suite struct `A reply gate` {
    /// Client 1 waits for the disk and for replicas, and client 2 only for the disk.
    private func makeGate(_ first: Client = makeClient(1)) -> ReplyGate {
        var gate = ReplyGate()
        gate.hold(first, fileOffset: 10, logOffset: 50, deadline: 1000, followsOthers: false)
        gate.hold(makeClient(2), fileOffset: 20, logOffset: nil, deadline: 1000, followsOthers: false)
        return gate
    }

    @Test(
        arguments: [(9, 50, []), (10, 49, []), (10, 50, [1]), (20, 49, [2]), (20, 50, [1, 2])]
            as [(Int64, Int64, [Int64])]
    )
    func `releases replies when both offsets are reached`(synced: Int64, confirmed: Int64, expected: [Int64]) {
        var gate = makeGate()

        let canRelease = gate.canRelease(syncedOffset: synced, hasQuorum: true) { $0 <= confirmed }
        let released = gate.takeReleased(syncedOffset: synced) { $0 <= confirmed }

        #expect(released.map(\.id) == expected && canRelease == !expected.isEmpty)
        #expect(gate.isEmpty == (expected.count == 2))
    }

    @Test func `does not wait for a failing disk`() {
        var gate = makeGate()

        gate.noteDisk(isFailing: true)
        let released = gate.takeReleased(syncedOffset: 0) { $0 == 0 }

        #expect(released.map(\.id) == [2])
    }

    @Test func `keeps the first deadline and a former offset when more replies are held`() {
        let client = makeClient(1)
        var gate = makeGate(client)

        gate.hold(client, fileOffset: 30, logOffset: nil, deadline: 2000, followsOthers: true)
        let overdue = [999, 1000].map { time in gate.overdueClients(at: time) { $0 == 0 }.map(\.id) }

        #expect(client.held?.fileOffset == 30 && client.held?.logOffset == 50)
        #expect(overdue == [[], [1]])
    }
}
