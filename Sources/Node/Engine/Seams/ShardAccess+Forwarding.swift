// Lets an entry node show and count the commands that it forwards, as its client has sent them.

package import ApusCluster
package import ApusCommands
internal import ApusKeyspace
package import ApusProtocol

extension ShardAccess {
    package var isMonitored: Bool { executor.obstacles.contains(.monitored) }

    /// Whether the session's next request may be forwarded without the executor, if its command may.
    @inline(__always)
    package func mayForward(for session: Session) -> Bool { executor.admission.mayForward(for: session) }

    @inline(__always)
    package func mayForward(_ command: Command, _ arguments: Arguments, of session: Session) -> Bool {
        executor.admission.mayForward(command, arguments, of: session)
    }

    package func hasScript(digest: Bytes) -> Bool {
        (try? executor.scriptSlot.script(digest, as: .digest, in: executor.core.scripts)) != nil
    }

    /// A key that a client knows to be missing may be created on the target of a move, or on its source once the move
    /// is cancelled.
    package func invalidateSlots(movingSince former: SlotMap, in map: SlotMap) {
        guard executor.core.trackingTotals.keyCount > 0 else { return }
        for slot in 0..<slotCount {
            let isOpened = map.migrationTarget(of: slot) != nil && former.migrationTarget(of: slot) == nil
            guard isOpened || former.importSource(of: slot) != nil && !map.holds(slot) else { continue }
            let partition = partitions.partition(ofSlot: slot)
            executor.core.post(
                .perform { executor in
                    executor.withPartitions(.only(partition)) { executor.tracker.invalidate(slot: slot) }
                },
                to: executor.index
            )
        }
    }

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
            // The error of a script that has run ends with its place.
            let hasRun =
                command.flags.contains(.runsScript) && reply.headLine.text.split(separator: " ").contains("script:")
            guard hasRun || reply.errorKind?.isRefusal != true else {
                return executor.meter.countRefusal(of: command.index, from: .forwarded)
            }
            executor.meter.countFailure(of: command.index, from: .forwarded)
        }
        executor.meter.countCall(of: command.index, from: .forwarded, ticks: 0)
    }
}
