// Lets the entry node find, route and count scripts across shards.

package import ApusCommands
package import ApusProtocol
internal import Synchronization

extension ShardAccess {
    /// A script begins on one shard again after so many runs that have needed no other.
    private static let stayingRunCount = 16

    package var unixMicroseconds: Int64 { executor.host.unixMicroseconds }
    /// Unlike `now`, it also runs within a turn of the worker.
    package var monotonicMicroseconds: Int64 { executor.host.monotonicNanoseconds / 1000 }
    package var workerCount: Int { executor.core.workerCount }
    package var scriptByteLimit: Int { executor.settings.scriptByteLimit }

    /// Whether the scripts of a request are undone when they meet a key that they cannot have.
    package func runsScriptsTentatively(_ work: WorkUnit) -> Bool {
        TentativeRun.suits(work.session, work.command.runsTransaction ? work.session.transaction : nil, on: executor)
    }

    /// Whether a script has lately needed other shards than that of its declared keys.
    package func hasCrossedShards(_ command: Command, _ arguments: Arguments) -> Bool {
        executor.core.scripts.hasCrossedShards.load(ordering: .relaxed)
            && executor.script(of: command, arguments)?.program.crossShardRunCount.load(ordering: .relaxed) ?? 0 > 0
    }

    /// Notes whether a script could have run on the shard of its keys alone.
    package func noteRun(of command: Command, _ arguments: Arguments, hasStayed: Bool) {
        guard let program = executor.script(of: command, arguments)?.program else { return }
        let count = hasStayed ? max(0, program.crossShardRunCount.load(ordering: .relaxed) - 1) : Self.stayingRunCount
        program.crossShardRunCount.store(count, ordering: .relaxed)
        executor.core.scripts.hasCrossedShards.store(true, ordering: .relaxed)
    }

    /// Lets the next run of a script begin on the shard of its keys.
    package func forgetCrossing(of command: Command, _ arguments: Arguments) {
        executor.script(of: command, arguments)?.program.crossShardRunCount.store(0, ordering: .relaxed)
    }

    /// Returns the source of the stored script or the library that a call names.
    package func source(for command: Command, _ arguments: Arguments) -> [UInt8]? {
        executor.script(of: command, arguments).flatMap { $0.isNew ? nil : $0.program.source }
    }

    package func remember(script source: [UInt8]) { source.withBytes(executor.core.scripts.remember) }

    /// Counts a call that a `ScriptInterpreter` has answered.
    package func count(
        _ command: Command,
        _ arguments: Arguments,
        of session: Session,
        microseconds: Int64,
        hasFailed: Bool
    ) {
        let ticks = executor.core.ticks.ticks(microseconds: max(0, microseconds))
        executor.meter.countCall(of: command.index, from: .gateway, ticks: ticks)
        if hasFailed { executor.meter.countFailure(of: command.index, from: .gateway) }
        guard ticks >= executor.settings.slowTicks else { return }
        executor.logger.noteSlow(command, arguments, ticks, session)
    }

    /// Ends a MULTI whose commands run again as a transaction across shards, which needs its watches.
    package func endQueue(of session: Session) { session.endQueue() }
}
