// Keeps clients away from lost slots until their data are back. A read would miss keys, and the restore would undo a write.

internal import ApusCluster
internal import ApusCommands
internal import ApusProtocol

extension Admission {
    func recoveryRefusal(of work: WorkUnit) -> CommandRefusal? {
        guard !work.session.isRecovering else { return nil }
        var isRefused = work.otherKeys.contains { name in
            executor.adopted.recoveringSlots.contains(
                name.bytes.withBytes { executor.placement.slot(of: $0, in: name.database) }
            )
        }
        work.forEachCall(on: executor) { isRefused = isRefused || usesRecoveringSlot($0, $1, in: $2) }
        return isRefused
            ? CommandRefusal(
                .clusterDown,
                "CLUSTERDOWN The slot waits for its data until `apus cluster recover` has finished"
            ) : nil
    }

    /// Clients may use the slots by now, so a slower run of the tool must not write on.
    func refusal(ofRecovering session: Session) -> CommandRefusal? {
        let (run, hasEnded) = executor.core.conditions.read { ($0.recoveryRun, $0.recoveringSlots.isEmpty) }
        if session.recoveryRun != 0, session.recoveryRun < run {
            return CommandRefusal(.wrongContext, "ERR A later run of `apus cluster recover` has taken over")
        }
        return session.isRecovering && hasEnded
            ? CommandRefusal(.wrongContext, "ERR The recovery has ended on this node") : nil
    }

    /// SCAN and its kin work on the cluster port, where they concern only this node.
    func usesRecoveringSlot(_ command: Command, _ arguments: Arguments, in database: Int) -> Bool {
        var isAny = command.traits.contains(.empties) || command.usesWholeKeyspace(arguments) && executor.isRouted
        executor.placement.forEachSlot(of: command, arguments, in: database) {
            isAny = isAny || executor.adopted.recoveringSlots.contains($0)
        }
        return isAny
    }
}
