// Keeps the primaries from deciding transactions across shards, so that a backup has each one whole or not at all.

internal import ApusLink
internal import Synchronization

final class DecisionHold: @unchecked Sendable {
    /// The hold ends by itself if this program dies. It is shorter than the usual `gateway-timeout`.
    private static let seconds = 20

    /// The primaries that know transactions. Only the thread that ends the hold uses them after `init`.
    private var connections: [Connection] = []
    /// The number of decisions that each had made when the hold began.
    private var totals: [Int] = []
    private let waitingCount: Atomic<Int>
    private let isIntact = Atomic<Bool>(false)

    /// Returns when all earlier decisions are finished.
    init(on owners: [Survey.Node], of cluster: RemoteCluster) throws {
        waitingCount = Atomic(owners.count)
        for owner in owners {
            let connection = try Connection(to: owner.address, cluster.access)
            guard let counts = try Self.hold(connection, forSeconds: Self.seconds) else { continue }
            connections.append(connection)
            totals.append(counts.total)
        }
        let isQuiet = try poll(forSeconds: Self.seconds / 2) {
            try connections.allSatisfy { try Self.hold($0, forSeconds: Self.seconds)?.open == 0 }
        }
        guard isQuiet else {
            release()
            throw AdminError(
                "Transactions across shards have not ended. \(toolCall("call", "--primaries", sending: ["CLUSTER", "TRANSACTIONS"])) shows what they wait for."
            )
        }
    }

    /// Whether no transaction was decided until all snapshots had begun.
    var hasHeld: Bool { isIntact.load(ordering: .acquiring) }

    /// Each owner's download calls it once, also if it fails. The last call ends the hold.
    func snapshotDidBegin() {
        if waitingCount.subtract(1, ordering: .acquiringAndReleasing).newValue == 0 { release() }
    }

    private func release() {
        let ends = connections.map { (try? Self.hold($0, forSeconds: 0))?.total }
        isIntact.store(ends == totals, ordering: .releasing)
    }

    /// Returns nil for a server without transactions across shards.
    private static func hold(_ connection: Connection, forSeconds seconds: Int) throws -> (open: Int, total: Int)? {
        let counts = try connection.pipeline([["REPLCONF", "HOLD-DECISIONS", seconds * 1000]])[0].elements.compactMap(
            \.integer
        )
        return counts.count == 2 ? (counts[0], counts[1]) : nil
    }
}
