// Tells when the waits of a pipeline cost less than a run would: on fast links, many clients share each turn of a worker.

struct WaitSharing {
    /// From so many clients on, a SET in a pipeline of 32 takes less CPU with its waits than with the locks of a run.
    private static let leastClientCount = (withoutQuorum: 8, withQuorum: 24)

    /// The clients whose jobs wait for other nodes, and not for keys.
    private var busyClientCount = 0
    private var areLinksFast = false
    private var areWorkersBusy = false

    /// Whether the links should be measured often.
    var hasManyClients: Bool { busyClientCount >= Self.leastClientCount.withoutQuorum }

    /// With a quorum, the waits take twice as long. Then they count as cheap only while the CPU limits the clients.
    func areWaitsCheap(withQuorum: Bool) -> Bool {
        areLinksFast
            && (withQuorum ? areWorkersBusy && busyClientCount >= Self.leastClientCount.withQuorum : hasManyClients)
    }

    mutating func addBusyClients(_ change: Int) {
        busyClientCount += change
        assert(busyClientCount >= 0)
    }

    mutating func note(areLinksFast: Bool, areWorkersBusy: Bool) {
        (self.areLinksFast, self.areWorkersBusy) = (areLinksFast, areWorkersBusy)
    }
}
