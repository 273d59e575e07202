// The conditions of EXEC, as in Valkey 9.2.
//
// Each condition becomes a call of its own, such as `EXEC IFEQ key value`, of a command that only reads this key. So
// locks, slots, cold values and rights treat it like a queued command, and another shard can run it. That command is in
// no table, so a client cannot call it.

package import ApusCommands
internal import ApusKeyspace
package import ApusProtocol

package enum ExecCondition {
    private static let comparison = command(wordCount: 4, traits: [])
    private static let presence = command(wordCount: 3, traits: .ignoresValues)

    /// Returns one call for each condition of an EXEC; nil if the syntax is wrong.
    static func calls(in arguments: Arguments) -> [Transaction.Queued]? {
        var (calls, start) = ([Transaction.Queued](), 1)
        while start < arguments.count {
            guard let command = command(for: arguments[start]), case let end = start + command.arity.number - 1,
                end <= arguments.count
            else { return nil }
            let words = [Array("EXEC".utf8)] + (start..<end).map { arguments[$0].array }
            calls.append(Transaction.Queued(command: command, arguments: OwnedArguments(words)))
            start = end
        }
        return calls
    }

    /// Returns the command of such a call; nil for any other call.
    package static func command(of call: Arguments) -> Command? {
        call.count > 1 && call[0].isWord("EXEC") ? command(for: call[1]) : nil
    }

    /// Returns nil if it compares a value that is no string. The partition of the key must be locked.
    static func holds(_ call: Arguments, on executor: Executor) -> Bool? {
        let (shard, key) = (ShardAccess(executor), KeyName(call[2].array, in: executor.call.database))
        guard call.count == 4 else { return shard.contains(key) == call[1].isWord("XX") }
        var isEqual: Bool? = false
        _ = shard.withEntry(key, isUse: true) { entry, _ in
            isEqual = entry.isString ? entry.string.withBytes { $0.order(call[3]) == 0 } : nil
        }
        return isEqual.map { $0 == call[1].isWord("IFEQ") }
    }

    private static func command(for word: Bytes) -> Command? {
        word.isWord("IFEQ") || word.isWord("IFNE")
            ? comparison : word.isWord("NX") || word.isWord("XX") ? presence : nil
    }

    private static func command(wordCount: Int, traits: CommandTraits) -> Command {
        Command(
            "exec",
            "Returns 1 if a condition of EXEC holds, and else 0.",
            arity: .exactly(wordCount),
            keys: .one(at: 2, [.readOnly, .access]),
            flags: [.readonly, .skipSlowlog],
            traits: traits,
            group: .transactions,
            since: "9.2.0"
        ) { call throws(CommandError) in
            guard let holds = holds(call.arguments, on: call.executor) else { throw .wrongType }
            call.reply.integer(holds ? 1 : 0)
        }
        .counted(as: TransactionCommands.exec)
    }
}

extension Command {
    /// Whether it checks one condition of EXEC.
    package var isCondition: Bool { keyRange.first == 2 && index == TransactionCommands.exec.index }
}
