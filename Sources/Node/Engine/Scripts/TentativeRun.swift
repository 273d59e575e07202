// Runs commands so that they can be undone, unseen by anyone.
//
// The keyspace keeps undo records, and all that others could see is held back: the log, events, messages, wake-ups,
// watches, invalidations and indexes. Only the removal of an expired key counts at once.

package import ApusCluster
package import ApusCommands
internal import ApusKeyspace
package import ApusProtocol

/// A message that is published when its transaction commits.
package struct HeldMessage: Sendable {
    package enum Kind: Int, Sendable { case plain, sharded, keyEvent }

    package let publication: Publication
    package let kind: Kind

    package init(_ publication: Publication, _ kind: Kind) {
        self.publication = publication
        self.kind = kind
    }
}

/// A worker has one, and the partitions stay locked while it is open. Thread: the worker's.
final class TentativeRun {
    private enum KeyUse: Equatable {
        case write
        /// The key only has news for its blocked clients.
        case amendment
        /// A client with tracking has read the key. An earlier change must not make the server forget that.
        case read(by: SessionAddress)
    }

    let undoLog = UndoLog()
    /// Whether a script has met something that it cannot do here, so that the run must be undone.
    var isAbandoned = false
    /// Whether the changes will run again, as those of a transaction across shards.
    private(set) var keepsDrafts = false
    @safe private unowned(unsafe) let executor: Executor
    /// The held changes and reads in their order. The first one is always a change.
    private var uses: [(key: KeyName, use: KeyUse)] = []
    private var messages: [HeldMessage] = []
    private var changeCount = 0

    init(_ executor: Executor) { self.executor = executor }

    // MARK: Scripts

    /// Whether the scripts of a request may meet keys that they cannot have, and can then run again.
    static func suits(_ session: Session, _ transaction: Transaction?, on executor: Executor) -> Bool {
        let mayLackKeys =
            session.isRouted
            ? executor.slotMap?.sendsScriptsAcrossShards == true && executor.slotMap?.health == .ok
            : executor.core.runsScriptsConcurrently && !executor.isClusterEnabled && !executor.isReplaying
                && executor.call.hold.set != executor.core.partitions.all
        return mayLackKeys && transaction.map { $0.flags.contains(.runsScript) && $0.canBeUndone } != false
    }

    /// Runs the body of EVAL or EXEC. Returns false if it was undone, and has left no reply.
    @inline(__always)
    func attempt<Failure>(for session: Session, _ body: () throws(Failure) -> Void) throws(Failure) -> Bool {
        let (mark, database) = (executor.reply.mark, session.database)
        begin()
        defer { if executor.frame.tentative != nil { commit() } }
        try body()
        guard isAbandoned else { return true }
        undo(for: session, replyMark: mark, database: database)
        return false
    }

    private func undo(for session: Session, replyMark: Int, database: Int) {
        undoLog.rollBack()
        _ = discard()
        executor.frame.takeLateReply()?.abandon()
        executor.frame.limits?.hasRefused = false
        executor.frame.wasUndone = true
        executor.reply.rewind(to: replyMark)
        executor.reply.hasNewError = false
        (session.database, executor.call.database) = (database, database)
    }

    // MARK: Beginning and ending

    func begin(keepingDrafts: Bool = false) {
        assert(executor.frame.tentative == nil && uses.isEmpty && messages.isEmpty)
        executor.recordEffects()
        executor.frame.tentative = self
        isAbandoned = false
        keepsDrafts = keepingDrafts
        changeCount = executor.call.changeCount
    }

    /// Keeps the changes, and lets others learn of them.
    func commit() {
        executor.frame.tentative = nil
        undoLog.commit()
        guard !uses.isEmpty || !messages.isEmpty else { return }
        for (name, use) in exchange(&uses, with: []) {
            name.bytes.withBytes { bytes in
                let key = executor.core.partitions.key(bytes, in: name.database)
                switch use {
                case .write: executor.report(.written, of: key, database: name.database)
                case .amendment: executor.report(.amended(mayUnblock: true), of: key, database: name.database)
                case .read(let client): executor.tracker.remember(key, for: client)
                }
            }
        }
        exchange(&messages, with: []).forEach(executor.broker.release)
    }

    /// Ends a run whose undo log was rolled back. Returns its messages.
    func discard() -> [HeldMessage] {
        executor.frame.tentative = nil
        executor.call.effects?.removeAll()
        executor.call.addChanges(changeCount - executor.call.changeCount)
        uses = []
        return exchange(&messages, with: [])
    }

    // MARK: While commands run

    func protectKeys(of command: Command, _ arguments: Arguments) {
        guard command.mayChangeKeys, !command.flags.contains(.runsScript) else { return }
        let call = executor.call
        command.forEachKey(in: arguments, selected: call.database, databaseCount: call.databaseCount) {
            protect(call.key(of: arguments[$0], in: $1), in: $1)
        }
    }

    func protect(_ key: Key, in database: Int) {
        undoLog.protect(key, in: database, of: executor.call.keyspace(of: key))
    }

    /// Returns false for an event, which becomes a held message on its usual way.
    func holds(_ kind: KeyChange.Kind, of key: Key, database: Int) -> Bool {
        let use: KeyUse
        switch kind {
        case .written, .deleted, .renamed: use = .write
        case .amended: use = .amendment
        default: return false
        }
        // A held read may give the key its first observer.
        let isNeeded =
            !uses.isEmpty || executor.observers(of: key).areNeeded || executor.adopted.isBroadcasting
            || executor.adopted.isWritableReplica
        executor.observers(of: key).changeTimes?.noteChange(of: key)
        if isNeeded, !keepsDrafts { hold(use, of: key, database: database) }
        return true
    }

    /// Returns false if the read can be remembered at once, because no change is held before it.
    func holds(readOf key: Key, by client: SessionAddress) -> Bool {
        guard !uses.isEmpty else { return false }
        hold(.read(by: client), of: key, database: executor.call.database)
        return true
    }

    private func hold(_ use: KeyUse, of key: Key, database: Int) {
        let held = (key: KeyName(key.bytes.array, in: database), use: use)
        if uses.last.map({ $0 != held }) ?? true { uses.append(held) }
    }

    func hold(_ message: HeldMessage) { messages.append(message) }

    /// Lets `body` publish and record at once.
    func bypass(_ body: () -> Void) {
        let held = exchange(
            &executor.call.effects,
            with: executor.recorder == nil ? nil : Effects(substitutes: executor.core.table.substitutes)
        )
        executor.frame.tentative = nil
        body()
        executor.recordEffects()
        executor.frame.tentative = self
        executor.call.effects = held
    }
}

extension Command {
    /// Whether a call uses or changes data beyond the slots of its keys.
    package func usesWholeKeyspace(_ arguments: Arguments) -> Bool {
        keys.isEmpty
            ? needsAllShards || flags.contains(.write) || traits.contains(.queriesAllShards)
            : reachesOtherSlots(arguments)
    }

    /// Whether a call in a MULTI changes nothing but its keys, the selected database and channels.
    package var canBeUndone: Bool {
        if flags.contains(.runsScript) { return true }
        guard flags.isDisjoint(with: [.noscript, .protected]), !traits.contains(.migratesKeys) else { return false }
        return !keys.isEmpty || !flags.contains(.admin) && (group == .connection || traits.contains(.publishes))
    }
}
