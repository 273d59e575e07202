// The statistics that each worker contributes to the metrics.

internal import ApusCommands
internal import ApusEngine
internal import ApusGateway
internal import ApusProtocol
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
    let statistics: CommandStatistics.Snapshot
    /// The latency histograms by `Command.index`; empty if the client has not asked for them.
    let histograms: [Int: LatencyHistogram]
    let maintenanceSlices: LatencyHistogram
    let counters: ConnectionCounters
    let rates: Rates
    let gateway: GatewayFigures
    let processorTime: ProcessorTime
    let defragmentationEffort: Int
    let currentDefragmentation: Int64
    let totalDefragmentation: Int64

    package init(_ worker: Worker, _ needs: MetricSection.Needs) {
        let (executor, clock) = (worker.executor, Clock.monotonicNanoseconds())
        worker.updateCensus()
        clients = worker.census.counts
        (largestInput, largestOutput) = (worker.census.largestInput, worker.census.largestOutput)
        (trackerCount, deadlineCount) = (executor.trackerCount, executor.deadlineCount)
        (localKeyCount, unfinishedExpiryCount) = (executor.localKeyCount, executor.unfinishedExpiryCount)
        processorTime = ProcessorTime(of: .thread)
        (hits, misses) = (executor.call.hitCount, executor.call.missCount)
        slowLogCount = executor.commandLog(.slow).count
        luaBytes = executor.luaBytes
        statistics = executor.statistics.snapshot(ofEachCommand: needs.contains(.commands))
        var histograms: [Int: LatencyHistogram] = [:]
        for index in 0..<(needs.contains(.histograms) ? executor.core.table.indexCount : 0) {
            if let histogram = executor.statistics.histogram(index) { histograms[index] = histogram.copy }
        }
        self.histograms = histograms
        maintenanceSlices = executor.maintenanceSlices
        (counters, rates, gateway) = (worker.counters, worker.rates, worker.gatewayFigures)
        defragmentationEffort = worker.housekeeping.defragmenter.effortShown(at: clock)
        currentDefragmentation = worker.housekeeping.defragmenter.currentNanoseconds(at: clock)
        totalDefragmentation = worker.housekeeping.defragmenter.totalNanoseconds(at: clock)
    }
}
