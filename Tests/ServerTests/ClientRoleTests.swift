// Tests which clients can become replicas.

import Testing

@testable import ApusServer

@Suite struct `The role of a client` {
    @Test func `keeps the options of a replica`() {
        let client = makeClient()

        client.becomeReplica()?.port = 6380

        #expect(client.becomeReplica()?.port == 6380 && client.isReplica && !client.isSynchronized)
    }

    @Test func `stays that of a source of slots`() throws {
        let client = makeClient(role: .importSource(SlotImport(try makeImport())))

        #expect(client.becomeReplica() == nil && client.sendsChanges && !client.isReplica)
    }
}
