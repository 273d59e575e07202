// The commands with which a participant fulfils its intent.

internal import ApusCommands
package import ApusEngine
package import ApusProtocol

struct Completion {
    private let intent: Intent
    private let statements: [Statement]
    private let effects: [Statement]
    /// Those that the home has made to its copies.
    private let changes: [(item: ShardCommand, change: Statement)]

    init(
        of intent: Intent,
        _ writeSet: CommitDecision.WriteSet,
        _ session: Session,
        _ shard: ShardAccess,
        original: (Arguments) -> OwnedArguments? = { _ in nil }
    )
        throws(StepError)
    {
        self.intent = intent
        statements = try shard.find(intent.commands, for: session, original: original)
        changes = Array(zip(writeSet.changes, try shard.find(writeSet.changes, for: session, original: original)))
        effects = try shard.find(intent.effects?.changes.map(\.command) ?? [], for: session, original: original)
    }

    var ownStatements: [Statement] { statements + effects }

    /// The keys whose values a client may cache after the replies.
    var readKeys: [[UInt8]] {
        statements.filter { $0.command.flags.contains(.readonly) }.flatMap { statement in
            statement.command.allKeyPositions(in: statement.words.arguments).map { statement.words.arguments[$0].array }
        }
    }

    /// Whether `run` takes its time from the intent and the decision alone, as a later run would.
    func ignoresOwnClock(decidedAt time: Int64, _ shard: ShardAccess) -> Bool {
        intent.effects != nil || max(time, intent.time) <= shard.unixTime
    }

    /// Writes the replies, unless the intent is that of a script.
    func run(decidedAt time: Int64, _ session: Session, _ shard: ShardAccess) {
        if let recorded = intent.effects { return shard.commit(recorded, as: effects, at: intent.time) }
        shard.reply.version = intent.version
        // Another node's clock must not make keys expire that were there at `prepare`, or are by the own clock.
        shard.withTime(min(max(time, intent.time), shard.unixTime)) {
            // The home's changes are applied where their commands stand among those of the intent.
            var pending = changes[...]
            shard.run(statements, for: session) { next in
                let end = next.map { intent.commands[$0].index } ?? .max
                while let (item, change) = pending.first, item.index < end {
                    pending.removeFirst()
                    shard.apply(change, isQuiet: item.isQuiet)
                }
            }
        }
        shard.reply.version = session.version
    }
}

extension Intent {
    /// The commands that a decision makes this participant run.
    package func commands(after decision: CommitDecision) -> [ShardCommand] {
        guard let writeSet = decision.writeSets.first(where: { $0.participant == participant }) else { return [] }
        return effects?.changes.map(\.command) ?? (commands + writeSet.changes).sorted { $0.index < $1.index }
    }
}

extension ShardAccess {
    /// Commits an intent with which a log ends. Returns false if its commands cannot run here.
    ///
    /// - Parameter original: undoes the `rename-command` lines of the node that has written the log.
    package func complete(
        _ intent: Intent,
        by decision: CommitDecision,
        as session: Session,
        original: (Arguments) -> OwnedArguments? = { _ in nil }
    ) -> Bool {
        // The decision does not name the intent of a run whose shorter one a crash has lost.
        guard let writeSet = decision.writeSets.first(where: { $0.participant == intent.participant }) else {
            return true
        }
        guard let completion = try? Completion(of: intent, writeSet, session, self, original: original) else {
            return false
        }
        replay(as: session) { completion.run(decidedAt: decision.time, session, self) }
        return true
    }

    func commit(_ effects: CallEffects, as changes: [Statement], at time: Int64) {
        commit(Array(zip(changes, effects.changes.map(\.readers))), effects.messages, at: time)
        keep(effects.accesses)
    }
}
