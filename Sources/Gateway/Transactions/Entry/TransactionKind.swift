// Chooses how the shards learn the keys of a transaction.

package import ApusCluster
package import ApusCommands
internal import ApusEngine
package import ApusProtocol

package enum TransactionKind: Equatable, Sendable {
    /// The commands name all their keys, and each shard gets its part at once.
    case declared
    /// The entry node runs the commands, and takes each call to the owner of its keys (docs/internals/scripts.md).
    case interactive
    /// A member of 1.1 lacks interactive transactions. So this kind runs at the home, on copies of its declared keys.
    case onCopies

    /// - Parameters:
    ///   - commands: an array, because unspecialized code for a lazy collection would take a tenth of a MULTI's time.
    ///   - isQueued: whether the commands are those of a MULTI.
    package init(of commands: [(command: Command, arguments: Arguments)], isQueued: Bool, under map: SlotMap) {
        // Recorded changes name all their keys.
        guard commands.first?.command.traits.contains(.beginsBatch) != true else {
            self = .declared
            return
        }
        // The answer to a condition decides whether the commands run.
        guard commands.first?.command.isCondition != true else {
            self = .interactive
            return
        }
        // Consumers repeat such commands while their queues are empty. Run as a script, they then write no log.
        let onlyPop = isQueued && commands.allSatisfy { $0.command.pops }
        // DBSIZE and KEYS must not see the copies of another command.
        let listsCopies =
            commands.contains { $0.command.needsAllShards && $0.command.flags.contains(.readonly) }
            && commands.contains { $0.command.allKeyPositions(in: $0.arguments).count > 1 }
        let isInteractive =
            onlyPop || listsCopies || commands.contains { $0.command.findsKeysWhileRunning($0.arguments) }
        self = !isInteractive ? .declared : map.supports(.scriptsAcrossShards) ? .interactive : .onCopies
    }

    package init(of command: Command, _ arguments: Arguments, under map: SlotMap) {
        self.init(of: [(command: command, arguments: arguments)], isQueued: false, under: map)
    }

    init(of request: TransactionRequest, under map: SlotMap) {
        self.init(
            of: request.commands.map { (command: $0.command, arguments: $0.words.arguments) },
            isQueued: request.isQueued,
            under: map
        )
    }
}

extension Command {
    fileprivate var pops: Bool { canBeUndone && keys.first?.access.isSuperset(of: [.access, .delete]) == true }

    /// Whether a call uses keys that it does not name, or depends on what other shards answer.
    fileprivate func findsKeysWhileRunning(_ arguments: Arguments) -> Bool {
        flags.contains(.runsScript) || traits.contains(.queriesAllShards) || routing == .cursor
            || reachesOtherSlots(arguments) || reachesBeyondKeys(arguments) || groupProbe(for: arguments) != nil
            || StreamBudget(self, arguments) != nil
    }
}

extension SlotMap {
    /// Whether a member is too old for a call. That member could refuse its part after other shards have run theirs.
    package func lacks(_ command: Command, _ arguments: Arguments) -> Bool {
        !supports(.commandsOf13) && command.spansKeysSince13(arguments)
    }
}
