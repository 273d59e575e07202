// Tests what a worker remembers about its primary.

import ApusCluster
import Testing

@testable import ApusServer

@Suite struct `A primary feed` {
    @Test func `keeps a new connection when the former one closes`() {
        var feed = PrimaryFeed()
        let (former, new) = (makeClient(1), makeClient(2))
        feed.didConnect(former)
        feed.didConnect(new)

        feed.didClose(former)
        #expect(feed.client === new)
        feed.didClose(new)
        #expect(feed.client == nil)
    }

    @Test func `is not resumable until its imports have ended`() throws {
        var feed = PrimaryFeed()
        let migration = try makeImport()
        feed.addImport(migration)

        feed.removeEndedImports()
        #expect(!feed.isResumable)
        migration.move(to: .succeeded)
        feed.removeEndedImports()
        #expect(feed.isResumable)
    }
}
