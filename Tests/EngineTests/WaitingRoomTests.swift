// Tests the order in which waiting sessions and deadlines leave a worker's waiting room.

import ApusNodeSimulator
import Testing

@testable import ApusEngine

@Suite struct `A waiting room` {
    private let node = TestNode()

    /// Returns a wait that is in no room.
    private func wait(seconds: Int) -> Wait? {
        let client = node.client()
        client.say("BLPOP q \(seconds)")
        defer { client.leave() }
        return if case .keys(let wait) = client.session.suspension { wait } else { nil }
    }

    @Test func `returns postponed sessions by their reason, in the order in which they came`() {
        var room = WaitingRoom()
        let sessions = (0..<5).map { Session(id: $0, worker: 0, now: 0) }
        for (session, reason) in zip(sessions, [Postponement.pause, .busy, .busy, .conditions, .busy]) {
            room.postpone(session, for: reason)
        }

        room.remove(sessions[2], postponedFor: .busy)

        #expect(room.takeBusySessions().map(\.id) == [1, 4])
        #expect(room.takeSessionsAwaitingConditions().map(\.id) == [0, 3])
        #expect(!room.hasBusySessions)
    }

    @Test func `gives a wait without a timeout a deadline only for its retry`() throws {
        var room = WaitingRoom()
        let (endless, limited) = (try #require(wait(seconds: 0)), try #require(wait(seconds: 1)))
        room.add(endless)
        room.add(limited)
        #expect(room.deadlineCount == 1)

        room.setRetryTime(node.now + 5, of: endless)
        #expect(room.due(at: node.now + 5) === endless)
        room.setRetryTime(nil, of: endless)
        #expect(room.firstDeadline == node.now + 1000)
    }

    @Test func `can remove a wait whose deadline was cancelled`() throws {
        var room = WaitingRoom()
        let served = try #require(wait(seconds: 1))
        room.add(served)

        room.cancelDeadline(of: served)
        room.remove(served)

        #expect(room.firstDeadline == .max)
    }
}
