// Tests which listening sockets a worker tries again.

import Testing

@testable import ApusServer

@Suite struct `An acceptor` {
    @Test func `pauses each socket on its own`() {
        var acceptor = Acceptor()

        acceptor.pause(1)
        acceptor.pause(2)
        acceptor.resume(1)

        #expect([1, 2, 3].map(acceptor.isPaused) == [false, true, false])
    }

    @Test func `retries once after failures`() {
        var acceptor = Acceptor()

        let before = acceptor.takeRetry()
        acceptor.noteFailure()
        acceptor.noteFailure()
        let after = [acceptor.takeRetry(), acceptor.takeRetry()]

        #expect(!before && after == [true, false])
    }
}
