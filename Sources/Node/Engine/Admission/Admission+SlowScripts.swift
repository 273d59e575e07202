// Decides which requests run while a script is slow, or while their worker is stalled.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

extension Admission {
    func verdictBesideScripts(on work: WorkUnit, _ arguments: Arguments) -> Verdict {
        let (command, session) = (work.command, work.session)
        // This worker is stalled, but no script is slow at present.
        guard let first = executor.adopted.slowScripts.first else {
            let logsIn = command.flags.contains(.noAuth) && !command.flags.contains(.transactional)
            guard session.transaction == nil else { return .postpone(.busy) }
            if logsIn || command.traits.contains(.runsBesideScripts) { return .runUnlocked }
            return executor.core.runsScriptsConcurrently && command.suitsConcurrentScripts ? .run : .postpone(.busy)
        }
        if command.flags.contains(.allowBusy) || command.traits.contains(.runsBesideScripts), command.keys.isEmpty {
            return work.isQueued ? .refuse(first.refusal) : .runUnlocked
        }
        if executor.obstacles.contains(.loading), !command.flags.contains(.loading) { return .refuse(.loading) }
        let needed = executor.reachablePartitions(of: command, arguments, session)
        let blocker = executor.adopted.slowScripts.first {
            $0.partitions == executor.core.partitions.all || !$0.partitions.isDisjoint(with: needed)
        }
        if let blocker { return .refuse(blocker.refusal) }
        let isHindered = work.contains { command, _ in
            command.needsWholeWorker || executor.isStalled && command.group == .scripting
        }
        return isHindered ? .refuse(first.refusal) : .run
    }
}

extension Command {
    /// Administration may need all workers, and MIGRATE needs all partitions at its end.
    fileprivate var needsWholeWorker: Bool { flags.contains(.admin) || traits.contains(.migratesKeys) }

    /// Whether it concerns only its connection, or keys whose locks keep it apart from a script.
    fileprivate var suitsConcurrentScripts: Bool {
        switch scope {
        case .keys, .keysAndBeyond, .keysAndCompanions: !keys.isEmpty && !needsWholeWorker
        case .nothing: group == .connection && !needsWholeWorker
        default: false
        }
    }
}
