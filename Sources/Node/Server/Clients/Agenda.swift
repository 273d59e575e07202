// The work that a worker's event loop has found and not done yet: messages, events of sockets, ready clients, and
// changed conditions.
//
// The worker takes one item at a time. So if an item stalls the worker, the turns during the stall continue with the
// next one.

internal import ApusEngine

/// Thread: the worker's.
struct Agenda {
    /// Whether a client is among the ready ones.
    struct Entry {
        fileprivate var isReady = false
    }

    /// The oldest is the last.
    private var messages: [Message] = []
    /// Indices of the poller's events.
    private var events = 0..<0
    /// Clients that are served in the next round without a new event.
    private var ready: [Client] = []
    /// The ready clients that the present round has not served yet. The next one is the last.
    private var round: [Client] = []
    /// The version of the conditions when waiting clients were last tried again.
    private var conditionsVersion = 0

    // MARK: Messages

    var hasMessages: Bool { @inline(__always) get { !messages.isEmpty } }

    /// Takes the messages of `inbox`, unless older ones are left.
    @inline(__always)
    mutating func collectMessages(from inbox: Mailbox<Message>) {
        guard messages.isEmpty else { return }
        inbox.takeAll(swapping: &messages)
        if messages.count > 1 { messages.reverse() }
    }

    @inline(__always)
    mutating func nextMessage() -> Message? {
        guard let message = messages.popLast() else { return nil }
        if messages.isEmpty { Mailbox.trim(&messages) }
        return message
    }

    /// Takes the messages of `inbox`. Returns all that need no partition, the oldest first, and keeps the others.
    mutating func takeMessagesForStall(from inbox: Mailbox<Message>) -> [Message] {
        var arrived: [Message] = []
        inbox.takeAll(swapping: &arrived)
        messages.insert(contentsOf: arrived.reversed(), at: 0)
        let suitable = messages.filter(\.suitsStalledWorker)
        messages.removeAll(where: \.suitsStalledWorker)
        return suitable.reversed()
    }

    // MARK: Events

    var hasEvents: Bool { @inline(__always) get { !events.isEmpty } }

    /// Notes the result of `Poller.wait`.
    @inline(__always)
    mutating func beginEvents(count: Int) { events = 0..<count }

    /// Returns an index for `Poller.event(at:)`.
    @inline(__always)
    mutating func nextEvent() -> Int? { events.popFirst() }

    // MARK: Ready clients

    /// Whether clients wait for the next round.
    var hasReadyClients: Bool { @inline(__always) get { !ready.isEmpty } }

    /// Adds a client to the next round, unless it waits for a round already.
    mutating func makeReady(_ client: Client) {
        if !exchange(&client.agendaEntry.isReady, with: true) { ready.append(client) }
    }

    var readyCount: Int { ready.count }

    /// Moves the first `count` ready clients behind the others.
    mutating func deferFirstReady(_ count: Int) {
        guard count > 0, count < ready.count else { return }
        ready = Array(ready[count...] + ready[..<count])
    }

    /// Begins a round with the ready clients, unless the present round is unfinished.
    @inline(__always)
    mutating func beginRound() {
        guard round.isEmpty, !ready.isEmpty else { return }
        swap(&round, &ready)
        round.reverse()
    }

    /// Returns the next client of the present round. It may be closed.
    @inline(__always)
    mutating func nextClient() -> Client? {
        guard let client = round.popLast() else { return nil }
        client.agendaEntry.isReady = false
        return client
    }

    // MARK: Conditions

    @inline(__always)
    func hasHandledConditions(version: Int) -> Bool { version == conditionsVersion }

    mutating func noteHandledConditions(version: Int) { conditionsVersion = version }
}

extension Client {
    /// Whether the worker will serve the client without a new event.
    package var isReady: Bool { @inline(__always) get { agendaEntry.isReady } }
}
