// Sends random calls of several clients to a node, with other events between them, and checks replies and data.
//
// Everything follows from the seed: the node's workers and clock, the clients, and the order of all events. So the seed
// and a number of calls repeat a failure.

internal import ApusCluster
internal import ApusColdValues
internal import ApusCommands
internal import ApusEngine
public import ApusProtocol

/// One fuzzer run: a node and its clients, typically for tens of thousands of calls.
public final class CommandRun {
    /// A violated expectation. A violated invariant of the data structures stops the process instead.
    public struct Failure: Error, CustomStringConvertible { public let description: String }

    struct Client {
        let session: Session
        /// The requests that have no reply yet.
        var unanswered = 0
        /// Bytes that the client has not sent yet.
        var unsent: [UInt8] = []
    }

    let node: TestNode
    /// A copy that is built only from the reported changes; nil if this run has none.
    let copy: Copy?
    let isCluster: Bool
    /// Set in the runs that make each value cold after each command.
    let cold: (storage: ColdStorage, disk: SimulatedDisk?)?
    var calls: RandomCalls
    var clients: [Client] = []
    /// A slot map for each state of the slot that contains most keys. Empty if the node is not in a cluster.
    let slotMaps: [SlotState: SlotMap]
    private let request = ReplyBuffer()
    /// The number of calls that were sent.
    public private(set) var callCount = 0
    /// A hash of the replies, used to check that two runs are equal. It covers the first 1000 bytes of each batch.
    public private(set) var fingerprint: UInt64 = 0
    /// The memory of the keyspaces before they had keys.
    private(set) var emptyByteCount = 0
    private var nextCheck = 0
    private var nextMeasurement = 0

    /// The number of calls between two checks of all data.
    private static let checkInterval = 2000
    /// The number of calls between two measurements of the memory.
    private static let measurementInterval = 64

    /// - Parameters:
    ///   - workers: nil for a random number.
    ///   - isCluster: nil for a random choice.
    ///   - payloads: replies to DUMP, for RESTORE. Values of the node itself are added to them.
    public init(seed: UInt64, workers: Int? = nil, isCluster: Bool? = nil, payloads: [[UInt8]] = []) {
        var random = SeededGenerator(seed: seed)
        let randomWorkers = [1, 1, 2, 4].randomElement(using: &random) ?? 1
        let randomMode = Int.random(in: 0..<3, using: &random) == 0
        self.isCluster = isCluster ?? randomMode
        node = TestNode(workers: workers ?? randomWorkers, cluster: self.isCluster, seed: random.next())
        let disk = seed % 6 == 2 ? SimulatedDisk() : nil
        cold = seed % 3 == 2 ? (node.allowColdValues(on: disk), disk) : nil
        slotMaps = self.isCluster ? SlotState.maps : [:]
        // Only some runs have a copy, because it doubles the work.
        copy = !self.isCluster && disk == nil && Int.random(in: 0..<4, using: &random) == 0 ? Copy(of: node) : nil
        // Only some runs use large values, because operations on them are slow.
        let usesLargeValues = Int.random(in: 0..<8, using: &random) == 0
        calls = RandomCalls(
            node.core.table,
            random: random,
            prefix: self.isCluster ? SlotState.prefix : "",
            usesLargeValues: usesLargeValues,
            payloads: payloads
        )
        emptyByteCount = usedBytes
        configure()
        if self.isCluster { setSlotState(.served) }
        for _ in 0..<(2 + calls.number(below: 5)) { clients.append(newClient()) }
    }

    /// Sends `limit` calls or a few more, and disconnects all clients.
    ///
    /// - Parameter willRun: called before each event, batch and check with the number of calls so far, and the latest
    ///   requests. The bytes of the requests are borrowed and must not be used after the next call of `willRun`.
    public func run(calls limit: Int, willRun: (Int, Bytes) -> Void) throws(Failure) {
        while callCount < limit {
            if calls.happens(oneIn: 8) {
                willRun(callCount, request.unsent)
                causeEvent()
                try takeLateReplies()
            }
            try proceed(calls.number(below: clients.count), willRun)
            runDisk()
            if callCount >= nextMeasurement {
                nextMeasurement = callCount + Self.measurementInterval
                limitMemory()
            }
            if callCount >= nextCheck {
                nextCheck = callCount + Self.checkInterval
                willRun(callCount, request.unsent)
                try check()
            }
        }
        willRun(callCount, request.unsent)
        try check()
        try end()
    }

    // MARK: Clients

    private func newClient() -> Client {
        let session = node.session(on: calls.number(below: node.executors.count))
        session.version = calls.happens(oneIn: 2) ? 2 : 3
        session.database = isCluster || !calls.happens(oneIn: 4) ? 0 : 1
        session.isNoTouch = calls.happens(oneIn: 8)
        session.isReadOnly = calls.happens(oneIn: 8)
        return Client(session: session)
    }

    /// Disconnects a client, and connects another one in its place.
    func replace(_ index: Int) {
        let session = clients[index].session
        node.executors[session.worker].abandon(session)
        _ = node.takeLateReply(of: session)
        clients[index] = newClient()
    }

    /// Lets a client send requests, or continue with those that it has sent.
    private func proceed(_ index: Int, _ willRun: (Int, Bytes) -> Void) throws(Failure) {
        let session = clients[index].session
        if session.suspension != nil {
            if calls.happens(oneIn: 30) { replace(index) }
            return
        }
        if !clients[index].unsent.isEmpty {
            clients[index].unsent.withBytes { session.input.append($0) }
            clients[index].unsent = []
        } else if session.input.isEmpty {
            send(from: index)
        }
        willRun(callCount, session.input.bytes)
        let executor = node.executors[session.worker]
        let (consumed, interruption) = executor.run(session, session.input.bytes)
        session.input.consume(consumed)
        if executor.reply.hasOverflowed || executor.reply.unsent.count > executor.settings.outputByteLimit {
            replace(index)
        } else {
            try accept(executor.reply.unsent, for: index)
            if case .closes = interruption { throw failure("a connection was closed without a reason", index) }
            let isComplete = clients[index].unsent.isEmpty && interruption == nil
            if isComplete, clients[index].unanswered != 0 || !session.input.isEmpty {
                throw failure("\(clients[index].unanswered) requests have no reply", index)
            }
        }
        executor.reply.clear()
        node.deliver()
        try takeLateReplies()
    }

    /// Puts random requests into the input of a client. The last one may be incomplete at first.
    private func send(from index: Int) {
        let session = clients[index].session
        request.clear()
        let count = calls.happens(oneIn: 5) ? 2 + calls.number(below: 50) : 1
        for _ in 0..<count {
            if session.transaction != nil || count > 5, calls.happens(oneIn: 10) {
                calls.makeExec()
            } else {
                calls.makeNext()
            }
            request.array(calls.words.count)
            for word in calls.words { word.withBytes { request.bulk($0) } }
        }
        callCount += count
        clients[index].unanswered += count
        let bytes = request.unsent
        let sent = calls.happens(oneIn: 20) ? 1 + calls.number(below: bytes.count) : bytes.count
        session.input.append(bytes[0..<sent])
        clients[index].unsent = bytes[sent..<bytes.count].array
    }

    // MARK: Replies

    /// Checks replies, and subtracts them from the unanswered requests.
    private func accept(_ replies: Bytes, for index: Int) throws(Failure) {
        guard !replies.isEmpty else { return }
        var check = ReplyCheck(replies, version: clients[index].session.version)
        guard let count = check.countReplies(), count <= clients[index].unanswered else {
            let start = max(0, check.offset - 100)
            let text = quoted(replies[start..<min(replies.count, start + 300)])
            throw failure("an invalid reply at \(check.offset): \(text)", index)
        }
        clients[index].unanswered -= count
        let checksum = CRC64.checksum(of: replies[0..<min(replies.count, 1000)])
        fingerprint = (fingerprint ^ checksum) &* 0x9E37_79B9_7F4A_7C15
    }

    func takeLateReplies() throws(Failure) {
        for index in clients.indices where clients[index].unanswered > 0 {
            let session = clients[index].session
            guard let reply = node.takeLateReply(of: session) else { continue }
            if session.obstacles.contains(.killed) {
                replace(index)
            } else {
                try reply.withBytes { (bytes) throws(Failure) in try accept(bytes, for: index) }
            }
        }
    }

    private func failure(_ text: String, _ index: Int) -> Failure {
        let command = clients[index].session.lastCommand?.name ?? "nothing"
        return Failure(description: "\(text) (client \(index), last command \(command))")
    }
}
