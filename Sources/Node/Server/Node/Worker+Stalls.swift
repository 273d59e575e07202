// A limited turn of the event loop, while a script keeps the worker from finishing its present turn.

internal import ApusEngine
internal import ApusGateway
internal import ApusSystem
internal import Glibc

extension Worker {
    package func serveWhileStalled(includingClients: Bool, sleeps: Bool) {
        handleMessages()
        guard includingClients else {
            if sleeps { usleep(20) }
            return
        }
        // The arguments of the stalled command may point into the read buffer.
        let buffer = unsafe readBuffer
        unsafe readBuffer = .allocate(byteCount: Self.readByteCount, alignment: 64)
        defer {
            unsafe readBuffer.deallocate()
            unsafe readBuffer = buffer
        }

        // Until a script is slow, clients wait for it, and nobody can kill it.
        if executor.busyText != nil { pulse.mark(Clock.coarseMonotonicMilliseconds()) }
        handleEvents()  // These are the remaining events of the stalled turn.
        continueWithClients()
        executor.handleDueWaits()
        waitForEvents(milliseconds: sleeps && !agenda.hasReadyClients && gateway?.hasWork != true ? 1 : 0)
        handleEvents()
    }

    /// Whether a client must stay open until the stall ends, because its input is in use, or closing it needs
    /// partitions.
    func mustOutliveStall(_ client: Client) -> Bool {
        executor.isStalled && (client.isStalled || client.sendsChanges)
    }
}
