// Lets an entry node show and count the commands that it forwards, as its client has sent them.

package import ApusCommands
package import ApusProtocol

extension ShardAccess {
    package var isMonitored: Bool { executor.obstacles.contains(.monitored) }

    /// Whether a request must be admitted before it is forwarded.
    package var isPausedByGateway: Bool { executor.adopted.isPausedByGateway(.write, at: now) }

    /// No command may be running.
    package func show(forwarded command: Command, _ arguments: Arguments, of session: Session) {
        if command.flags.contains(.runsScript) {
            executor.monitors.show(command, arguments, session, from: .forwarded)
        } else {
            executor.monitors.feed(command, arguments, session, from: .forwarded)
        }
        executor.wakeOthers()
    }

    package func count(forwarded command: Command, reply: Bytes) {
        if !reply.isEmpty, reply.isError {
            executor.count(error: reply, from: .forwarded)
            guard reply.errorKind?.isRefusal != true else {
                return executor.meter.countRefusal(of: command.index, from: .forwarded)
            }
            executor.meter.countFailure(of: command.index, from: .forwarded)
        }
        executor.meter.countCall(of: command.index, from: .forwarded, ticks: 0)
    }
}
