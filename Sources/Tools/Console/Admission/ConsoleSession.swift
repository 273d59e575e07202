// The state of a browser that has logged in. Times are monotonic milliseconds.

internal import ApusAdmin
internal import ApusSystem
internal import Synchronization

/// Thread: any.
final class ConsoleSession: Sendable {
    let login: Login
    let cookie = ConsoleSession.secret()
    let proof = ConsoleSession.secret()
    /// The change whose plan was shown last, until it is applied.
    let proposal = Mutex<Proposal?>(nil)

    private let openedAt = Clock.coarseMonotonicMilliseconds()
    private let lastUse = Atomic(Clock.coarseMonotonicMilliseconds())
    private let lastJob = Mutex<ConsoleJob?>(nil)
    /// The connections with which the map is refreshed.
    private let watched = Mutex<(examiner: Examiner, peer: String)?>(nil)

    private static let limits = (life: Int64(12 * 3_600_000), idle: Int64(30 * 60_000), idleConnections: Int64(30_000))
    /// A node that is silent for longer is shown as not answering, so that it does not freeze the map.
    private static let watchingMilliseconds = 1000

    init(_ login: Login) { self.login = login }

    var usedAt: Int64 { lastUse.load(ordering: .relaxed) }

    var job: ConsoleJob? {
        get { lastJob.withLock { $0 } }
        set { lastJob.withLock { $0 = newValue } }
    }

    func noteUse() { lastUse.store(Clock.coarseMonotonicMilliseconds(), ordering: .relaxed) }

    func hasExpired(at now: Int64) -> Bool { now - openedAt > Self.limits.life || now - usedAt > Self.limits.idle }

    /// The time of the comparison does not tell how much of `text` is right.
    func isProved(by text: String) -> Bool {
        text.utf8.count == proof.utf8.count && zip(text.utf8, proof.utf8).reduce(0) { $0 | ($1.0 ^ $1.1) } == 0
    }

    /// Lends the connections of the map to `body`. Requests of several tabs take turns.
    func watch<Value: Sendable>(as visitor: Visitor, _ body: (Examiner) throws -> Value) throws -> Value {
        try watched.withLock { watched in
            let isCurrent = watched?.peer == visitor.peer.host && watched?.examiner.cluster.entry == visitor.ownAddress
            let examiner =
                (isCurrent ? watched?.examiner : nil)
                ?? Examiner(visitor.cluster(timeoutMilliseconds: Self.watchingMilliseconds))
            watched = (examiner, visitor.peer.host)
            return try body(examiner)
        }
    }

    func disconnectIfIdle(at now: Int64) {
        if now - usedAt > Self.limits.idleConnections { watched.withLockIfAvailable { $0 = nil } }
    }

    /// Returns 256 bits of the system's secure generator.
    private static func secret() -> String {
        (0..<4).map { _ in String(UInt64.random(in: 0 ... .max), radix: 36) }.joined(separator: "-")
    }
}
