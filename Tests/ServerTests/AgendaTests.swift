// Tests the order in which a worker takes its pending work.

import ApusEngine
import Testing

@testable import ApusServer

@Suite struct `An agenda` {
    private let inbox = Mailbox<Message> {}

    private func id(of message: Message?) -> Int64? { if case .deliver(_, let id) = message { id } else { nil } }

    @Test func `finishes older messages before it takes new ones`() {
        var agenda = Agenda()
        for id: Int64 in [1, 2] { inbox.post(.deliver([], sessionID: id)) }
        agenda.collectMessages(from: inbox)
        inbox.post(.deliver([], sessionID: 3))

        let ids = (0..<4).map { _ in
            agenda.collectMessages(from: inbox)
            return id(of: agenda.nextMessage())
        }

        #expect(ids == [1, 2, 3, nil])
    }

    @Test func `keeps the messages that need a partition during a stall`() {
        var agenda = Agenda()
        inbox.post(.deliver([], sessionID: 1))
        inbox.post(.perform { _ in })
        agenda.collectMessages(from: inbox)
        inbox.post(.deliver([], sessionID: 2))

        let suitable = agenda.takeMessagesForStall(from: inbox)

        #expect(suitable.map(id) == [1, 2] && agenda.hasMessages)
    }

    @Test func `serves a ready client once in each round`() {
        var agenda = Agenda()
        let (first, second) = (makeClient(1), makeClient(2))
        for client in [first, second, first] { agenda.makeReady(client) }

        agenda.beginRound()
        var ids = [agenda.nextClient()?.id]
        agenda.makeReady(first)
        agenda.beginRound()  // As during a stall: the round is unfinished.
        ids += [agenda.nextClient()?.id, agenda.nextClient()?.id]

        #expect(ids == [1, 2, nil])
        #expect(agenda.hasReadyClients && first.isReady && !second.isReady)
    }
}
