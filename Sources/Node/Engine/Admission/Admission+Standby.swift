// Lets each batch of a standby run at most once, and keeps readers away from an incomplete copy.

internal import ApusCommands
internal import ApusProtocol

extension Admission {
    func standbyRefusal(of work: WorkUnit) -> CommandRefusal? {
        guard !work.isQueued else { return nil }
        guard work.session.isApplier else {
            let isIncomplete =
                executor.adopted.standby.role == .copying && !work.flags.isDisjoint(with: [.readonly, .runsScript])
            return isIncomplete
                ? CommandRefusal(.loading, "LOADING The standby is copying the data of its source") : nil
        }
        let isOutOfTurn = work.contains { command, arguments in
            command.traits.contains(.beginsBatch)
                && (try? StandbyRecord(arguments[arguments.count - 1])).map(executor.core.standbyRecord.precedes)
                    != true
        }
        return isOutOfTurn
            ? CommandRefusal(.wrongContext, "ERR The batch does not follow the last one of a shard") : nil
    }
}
