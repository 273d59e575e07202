// Tests how transactions and scripts nest in a run.

import Testing

@testable import ApusEngine

@Suite struct `The frame of a run` {
    private let session = Session(id: 1, worker: 0, now: 0)

    @Test func `forgets the facts of the previous run`() {
        var frame = RunFrame()
        frame.noteRecording()
        frame.dataUse = .certain

        frame.beginRun(of: session)

        #expect(!frame.hasRecorded && frame.dataUse == .none)
    }

    @Test func `hides the reply of a transaction from its script`() {
        var frame = RunFrame()
        frame.beginRun(of: session)
        frame.beginReply(at: 10)
        frame.enterTransaction()
        let ticket = frame.leaveGap(at: 14)

        let caller = frame.enterScript()
        #expect(frame.lateReply == nil && frame.replyStart == 0)
        frame.leaveScript(to: caller)

        #expect(frame.isInTransaction && !frame.isInScript && frame.replyStart == 10)
        #expect(frame.lateReply === ticket.reply)
    }

    @Test(arguments: [(false, false, false), (true, false, true), (true, true, false)])
    func `pauses only a transaction, and only once`(isInTransaction: Bool, isInScript: Bool, pauses: Bool) {
        var frame = RunFrame()
        if isInTransaction { frame.enterTransaction() }
        if isInScript { _ = frame.enterScript() }

        frame.requestPause()

        #expect(frame.takePauseRequest() == pauses)
        #expect(frame.takePauseRequest() == false)
    }
}
