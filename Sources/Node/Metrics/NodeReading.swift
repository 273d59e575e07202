// The state of a node for one reply of INFO or METRICS.

internal import ApusArchiveRules
internal import ApusArchiver
internal import ApusCluster
internal import ApusConfiguration
internal import ApusEngine
package import ApusServer
internal import ApusStorage
internal import ApusSystem
internal import ApusTransactions
internal import Synchronization

/// Reads each part of the node when a metric first needs it, so that the metrics of one part fit together.
///
/// Thread: that of the worker that writes the reply.
package final class NodeReading {
    /// A replica's connection to its primary.
    final class Link {
        let primary: SocketAddress
        let status: PrimaryLinkStatus
        /// The offset up to which the primary's changes were applied.
        let offset: Int64
        let receivedOffset: Int64
        private let now: Int64

        fileprivate init(to primary: SocketAddress, _ reading: NodeReading) {
            (self.primary, status, now) = (primary, reading.node.replication.status, reading.now)
            offset = status.divergence.intactOffset ?? reading.endOffset
            receivedOffset = max(offset, reading.node.replication.receivedOffset.load(ordering: .relaxed))
        }

        var isUp: Bool { status.phase == .connected }
        var hasDiverged: Bool { status.divergence.intactOffset != nil }
        var silentSeconds: Int64 { seconds(since: status.lastContact) }
        /// Nil while the link is up.
        var downSeconds: Int64? { isUp ? nil : seconds(since: status.downSince) }
        /// The bytes of the snapshot that is being received. A negative total is unknown.
        var transfer: (total: Int, received: Int)? {
            status.phase == .sync ? (status.snapshotByteCount, status.receivedByteCount) : nil
        }

        private func seconds(since time: Int64?) -> Int64 { time.map { max(0, (now - $0) / 1000) } ?? -1 }
    }

    let node: Node
    let configuration: Configuration
    private(set) var partitions: PartitionFigures
    /// Empty unless a section needs the workers.
    private(set) var workers: [WorkerReport] = []
    /// Steady milliseconds.
    private(set) var now = Clock.steadyMilliseconds()

    package init(by worker: Worker) {
        node = worker.node
        configuration = worker.configuration
        partitions = worker.core.figures.total
    }

    /// Adds the answers of the workers, before any metric is read.
    package func complete(with workers: [WorkerReport], renewingPartitions: Bool) {
        (self.workers, now) = (workers, Clock.steadyMilliseconds())
        if renewingPartitions { partitions = core.figures.total }
    }

    var core: Core { node.core }
    var followsRedis88: Bool { configuration.compatibleVersion == .redis88 }

    /// The whole seconds since a time in steady milliseconds; -1 for nil.
    func seconds(since time: Int64?) -> Int64 { time.map { (now - $0) / 1000 } ?? -1 }

    // MARK: Workers

    func sum<Number: AdditiveArithmetic>(_ value: (WorkerReport) -> Number) -> Number {
        workers.reduce(.zero) { $0 + value($1) }
    }

    func greatest<Number: BinaryInteger>(_ value: (WorkerReport) -> Number) -> Number {
        workers.reduce(0) { max($0, value($1)) }
    }

    private(set) lazy var statistics = CommandStatistics.Snapshot(sumOf: workers.compactMap(\.statistics))
    private(set) lazy var commands = CommandFigures.all(in: self)
    private(set) lazy var percentileNames = configuration.latencyPercentiles.map(trimmed)
    private(set) lazy var processTime = ProcessorTime(of: .process)
    private(set) lazy var childrenTime = ProcessorTime(of: .children)

    // MARK: Memory and shared tables

    private(set) lazy var memory = MemoryReport(node, keyspaces: partitions.memory)
    private(set) lazy var scripts = core.scripts.totals
    private(set) lazy var transactions = core.transactions.figures(at: now)
    private(set) lazy var channels = core.channels.counts
    private(set) lazy var denials = core.denials.withLock { $0.counts }
    private(set) lazy var hotKeys = core.hotKeys.report(at: now)

    // MARK: Files

    /// Nil while the archive is off.
    private(set) lazy var archive = node.archiver.status
    private(set) lazy var standby = node.standbyStatus
    private(set) lazy var saving = node.storage.saver.status
    private(set) lazy var saveProgress = node.storage.saveProgress.withLock { $0 }
    private(set) lazy var lastLoading = node.storage.loading.withLock { $0 }
    private(set) lazy var appendOnly = node.storage.appendOnlyFile.status.withLock { $0 }

    // MARK: Other nodes

    private(set) lazy var replicas = node.replication.replicas
    private(set) lazy var history = node.storage.changeLog.history
    private(set) lazy var dataPosition = node.storage.changeLog.position
    private(set) lazy var backlog = node.storage.changeLog.backlog
    private(set) lazy var endOffset = node.storage.changeLog.endOffset
    private(set) lazy var cluster: ClusterFigures? = node.cluster?.figures.withLock { $0 }

    /// Nil on a primary.
    private(set) lazy var link: Link? = node.replication.primary.map { Link(to: $0, self) }
}
