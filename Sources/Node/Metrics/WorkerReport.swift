// The statistics that each worker contributes to the metrics.

internal import ApusCommands
package import ApusEngine
internal import ApusGateway
package import ApusServer
internal import ApusSystem

/// A class, because dozens of metrics read one field each, and would copy a struct.
package final class WorkerReport: Sendable {
    let clients: ClientCensus.Counts
    let trackerCount: Int
    let localKeyCount: Int
    let unfinishedExpiryCount: Int
    let deadlineCount: Int
    let largestInput: Int
    let largestOutput: Int
    let hits: Int64
    let misses: Int64
    let slowLogCount: Int
    let luaBytes: (scripts: Int, functions: Int)
    /// These three are nil unless a section needs them.
    let statistics: CommandStatistics.Snapshot?
    let maintenanceSlices: LatencyDistribution?
    let processorTime: ProcessorTime?
    /// In the order of `RequestKind.all`; empty unless a section needs the histograms.
    let requests: [RequestTimes]
    let counters: ConnectionCounters
    let rates: Rates
    let commandRate: Rate
    let gateway: GatewayFigures
    let defragmentationEffort: Int
    let currentDefragmentation: Int64
    let totalDefragmentation: Int64

    package init(_ worker: Worker, _ needs: MetricSection.Needs, in view: StatisticsView = .node) {
        let (executor, clock) = (worker.executor, Clock.monotonicNanoseconds())
        worker.updateCensus()
        var clients = worker.census.counts
        // In the view of the cluster, the link to the primary is no client.
        if view == .share, worker.primaryFeed.client != nil { clients.ordinary -= 1 }
        self.clients = clients
        (largestInput, largestOutput) = (worker.census.largestInput, worker.census.largestOutput)
        (trackerCount, deadlineCount) = (executor.tracker.clientCount, executor.deadlineCount)
        (localKeyCount, unfinishedExpiryCount) = (
            executor.writableReplica.localKeyCount, executor.maintainer.unfinishedExpiryCount
        )
        processorTime = needs.contains(.processorTimes) ? ProcessorTime(of: .thread) : nil
        (hits, misses) = (executor.call.hitCount, executor.call.missCount)
        slowLogCount = executor.logger.commandLog(.slow).count
        luaBytes = executor.luaBytes
        let detail: CommandStatistics.Detail =
            needs.contains(.histograms) ? .durations : needs.contains(.commands) ? .counts : .none
        statistics = needs.contains(.statistics) ? executor.statistics.snapshot(ofEachCommand: detail, in: view) : nil
        maintenanceSlices = needs.contains(.statistics) ? executor.maintainer.maintenanceSlices : nil
        requests = needs.contains(.histograms) ? worker.requests.total : []
        counters = worker.counters
        rates = worker.rates
        commandRate = view == .node ? rates.commands : rates.sharedCommands
        gateway = worker.gatewayFigures
        defragmentationEffort = worker.housekeeping.defragmenter.effortShown(at: clock)
        currentDefragmentation = worker.housekeeping.defragmenter.currentNanoseconds(at: clock)
        totalDefragmentation = worker.housekeeping.defragmenter.totalNanoseconds(at: clock)
    }
}
