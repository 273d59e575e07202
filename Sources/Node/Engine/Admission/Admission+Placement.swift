// Refuses the keys of a database that this node places otherwise than the cluster. Others would not find them.

internal import ApusCluster
internal import ApusCommands
internal import ApusProtocol

extension Admission {
    func placementRefusal(of work: WorkUnit) -> CommandRefusal? {
        var isRefused = work.otherKeys.contains { isMisplaced($0.database) }
        work.forEachCall(on: executor) { isRefused = isRefused || isMisplaced($0, $1, in: $2) }
        let text = "TRYAGAIN This node has not adopted the placement of the database yet. See `apus cluster check`"
        return isRefused ? CommandRefusal(.loading, text) : nil
    }

    /// KEYS, FLUSHDB and their kin work on the cluster port, so that an operator can see and remove such keys.
    func isMisplaced(_ command: Command, _ arguments: Arguments, in database: Int) -> Bool {
        var isAny = command.coversDatabase && executor.isRouted && isMisplaced(database)
        command.forEachPlacedKey(in: arguments, selected: database) { isAny = isAny || isMisplaced($1) }
        return isAny
    }

    private func isMisplaced(_ database: Int) -> Bool {
        executor.slotMap?.placement.difference(from: executor.placement).contains(DatabaseMask(database)) == true
    }
}
