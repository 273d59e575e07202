// Tests a worker's list of tracking clients, and the invalidations that it has not posted yet.

import Testing

@testable import ApusEngine

@Suite struct `The trackers of a worker` {
    @Test func `contain a session only while it tracks`() {
        var trackers = Trackers()
        let session = Session(id: 7, worker: 0, now: 0)

        session.tracking = Tracking([], target: nil, prefixes: [])
        trackers.update(session)
        #expect(trackers[7] === session)
        session.tracking = nil
        trackers.update(session)
        #expect(trackers.clientCount == 0)
    }

    @Test func `hold invalidations back only while a blocked command runs again`() {
        var trackers = Trackers()
        let message = Message.deliver([], sessionID: 1)

        trackers.beginRetry(ofSession: 7)
        #expect(trackers.holdBack(message, to: 3) == true)
        #expect(trackers.endRetry().map(\.worker) == [3])
        #expect(trackers.holdBack(message, to: 3) == false)
    }
}

@Suite struct `Changed keys` {
    @Test func `are reported once, and without a changer if several clients changed them`() {
        var keys = ChangedKeys()
        for (key, changer) in [(1, 7), (2, 7), (1, 8), (2, 7)] as [(UInt8, Int64)] {
            keys.note([key], changer: changer)
        }

        let taken = keys.take()

        #expect(taken.map(\.bytes) == [[1], [2]])
        #expect(taken.map(\.changer) == [nil, 7])
        #expect(keys.isEmpty)
    }
}
