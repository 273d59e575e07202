// The commands that `Admission` admits or refuses as a whole.

package import ApusCommands
package import ApusProtocol

/// Memory: borrows its arguments, and must not outlive the request.
package struct WorkUnit {
    package enum Kind {
        /// A request of the session. EXEC stands for all queued commands.
        case request(Arguments)
        /// A command of a running script, which cannot wait.
        case scriptCall(Arguments, CallingScript)
        /// It counts as an EXEC.
        case part(TransactionPart)
    }

    package let kind: Kind
    package let command: Command
    package let session: Session
    /// Whether no memory could be reclaimed for it.
    var isOutOfMemory = false
    /// The limits of the databases that take no further data from it.
    var fullDatabases: [DatabaseLimit] = []

    init(_ kind: Kind, _ command: Command, of session: Session) {
        self.kind = kind
        self.command = command
        self.session = session
    }

    /// The flags of all commands together.
    var flags: CommandFlags { if case .part(let part) = kind { part.flags } else { session.flags(of: command) } }

    /// The keys on which the work depends, even if no command names them.
    package var otherKeys: [KeyName] {
        if case .part(let part) = kind { part.keys } else { command.runsTransaction ? Array(session.watchedKeys) : [] }
    }

    /// Whether the request only joins the session's MULTI.
    @inline(__always) var isQueued: Bool {
        guard case .request = kind else { return false }
        return session.obstacles.contains(.transaction) && !command.flags.contains(.transactional)
    }

    /// Whether one of the commands meets a condition.
    package func contains(where condition: (Command, Arguments) -> Bool) -> Bool {
        switch kind {
        case .request(let arguments):
            guard command.runsTransaction, let transaction = session.transaction else {
                return condition(command, arguments)
            }
            return transaction.conditionsAndQueued.contains { condition($0.command, $0.arguments.arguments) }
        case .scriptCall(let arguments, _): return condition(command, arguments)
        case .part(let part): return part.statements.contains { condition($0.command, $0.words.arguments) }
        }
    }

    /// Visits each command with its database.
    func forEachCall(on executor: Executor, _ visit: (Command, Arguments, _ database: Int) -> Void) {
        switch kind {
        case .request(let arguments): executor.forEachCall(of: command, arguments, session, visit)
        case .scriptCall(let arguments, let script):
            visit(command, arguments, script.remoteDatabase ?? executor.call.database)
        case .part(let part): for item in part.statements { visit(item.command, item.words.arguments, item.database) }
        }
    }

    package func forEachCommand(_ body: (Command, Arguments) -> Void) {
        _ = contains { command, arguments in
            body(command, arguments)
            return false
        }
    }
}

extension Executor {
    /// Visits a request with its database. EXEC stands for all queued commands.
    package func forEachCall(
        of command: Command,
        _ arguments: Arguments,
        _ session: Session,
        _ visit: (Command, Arguments, Int) -> Void
    ) {
        guard command.runsTransaction, let transaction = session.transaction else {
            return visit(command, arguments, session.database)
        }
        transaction.forEachCall(from: session.database, of: databaseCount(for: session), visit)
    }
}

/// The facts about a script on which the admission of its calls depends.
package struct CallingScript {
    let isReadOnly: Bool
    let hasWritten: Bool
    /// The selected database of a script across shards; nil if the calls run on this node.
    var remoteDatabase: Int?
}

/// A command with its arguments and its database.
package struct Statement {
    package let command: Command
    package let words: OwnedArguments
    package let database: Int

    package init(_ command: Command, _ words: OwnedArguments, in database: Int) {
        self.command = command
        self.words = words
        self.database = database
    }
}

/// This node's part of a transaction that another node coordinates.
package final class TransactionPart {
    let statements: [Statement]
    /// They run on another node, with keys of this one.
    let remoteStatements: [Statement]
    /// All keys of this node that the transaction uses.
    let keys: [KeyName]
    let flags: CommandFlags
    /// Whether the statements are calls of a script across shards, whose earlier calls may have written.
    let isTentative: Bool

    package init(
        _ statements: [Statement],
        remote: [Statement],
        keys: [KeyName],
        flags: CommandFlags,
        isTentative: Bool = false
    ) {
        self.isTentative = isTentative
        self.statements = statements
        remoteStatements = remote
        self.keys = keys
        self.flags = flags
    }
}
