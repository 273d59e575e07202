// Tests how a worker lists, counts and frees its clients.

import ApusEngine
import Testing

@testable import ApusServer

@Suite struct `A client table` {
    @Test func `forgets a closed client and its subscription at once`() {
        var table = ClientTable()
        let clients = [3, 1, 2].map { makeClient($0) }
        for client in clients {
            table.add(client)
            table.subscribeToTopology(client)
        }

        clients[2].isClosed = true
        table.remove(clients[2])

        #expect(table[2] == nil && table.all.map(\.id).sorted() == [1, 3])
        #expect(table.topologySubscribers.map(\.id) == [1, 3])
    }

    @Test func `keeps a closed client alive until the turn ends`() {
        var table = ClientTable()
        weak var watched: Client?
        do {
            let client = makeClient()
            watched = client
            table.add(client)
            client.isClosed = true
            table.remove(client)
        }
        table.updateCensus(running: nil)

        #expect(watched != nil)
        table.releaseClosed()
        #expect(watched == nil)
    }

    @Test func `counts the active clients and the running one`() {
        var table = ClientTable()
        let (active, running) = (makeClient(1), makeClient(2))
        table.add(active)
        table.add(running)

        table.noteActivity(of: active)
        table.updateCensus(running: 2)
        #expect(table.census.counts.ordinary == 2)

        active.isClosed = true
        table.remove(active)
        table.updateCensus(running: nil)
        #expect(table.census.counts.ordinary == 1)
    }
}
