// Runs the calls of a script across shards on its drafts, and applies their effects when it commits.

package import ApusCommands
package import ApusKeyspace
package import ApusProtocol

/// The circumstances in which a call runs for the script or MULTI of another node.
package struct CallContext {
    /// The same for all calls of an attempt, in Unix microseconds.
    package let time: Int64
    package let version: UInt8
    package let isInScript: Bool
    package var patternValues: PatternValues?
    /// Whether a query may ask the shards, because their keys are as its transaction must see them.
    package var mayAskShards = false

    package init(time: Int64, version: UInt8, isInScript: Bool) {
        self.time = time
        self.version = version
        self.isInScript = isInScript
    }
}

extension ShardAccess {
    package func withContext(_ context: CallContext, _ body: () -> Void) {
        let (version, database) = (exchange(&reply.version, with: context.version), executor.call.database)
        executor.frame.setContext(context)
        executor.call.patternValues = context.patternValues
        withTime(context.time / 1000, body)
        executor.call.patternValues = nil
        executor.frame.setContext(nil)
        (reply.version, executor.call.database) = (version, database)
    }

    /// Lets the commands of `body` work on the drafts of `keys`. Afterwards, the tables are as before.
    ///
    /// - Parameters:
    ///   - foreignKeys: the keys of an overlay, which get no drafts.
    ///   - takeEffect: gets each change as a request.
    /// - Returns: the messages of the commands; nil if the drafts do not fit the committed values any more.
    package func withDrafts(
        _ drafts: Drafts,
        of keys: [KeyName],
        foreignKeys: Set<KeyName>,
        takeEffect: (_ database: Int, Bytes) -> Void,
        _ body: () -> Void
    ) -> [HeldMessage]? {
        let (run, call) = (executor.tentativeRun, executor.call)
        run.begin(keepingDrafts: true)
        call.effects = call.effects ?? Effects(substitutes: executor.core.table.substitutes)
        call.isObserved = true
        call.drafts = drafts
        let arePlaced = keys.allSatisfy { name in
            withKey(name) { key in
                drafts.place(key, in: name.database, under: run.undoLog) { key, database in
                    executor.preserveForSnapshot(key, in: database)
                    return call.keyspace(of: key)
                }
            }
        }
        if arePlaced { body() }
        call.drafts = nil
        drafts.takeBack(from: run.undoLog) {
            foreignKeys.isEmpty || !foreignKeys.contains(KeyName($0.bytes.array, in: $1))
        }
        call.effects?.forEach(takeEffect)
        let messages = run.discard()
        if executor.recorder == nil { call.effects = nil }
        if executor.settings.isMemoryLimited {
            executor.publishMemory()
            executor.updateAllowance()
        }
        return arePlaced ? messages : nil
    }

    /// Applies the effects of tentative calls as a replica would, and publishes their messages. It writes no reply.
    package func commit(_ changes: [(Statement, Effects.Readers)], _ messages: [HeldMessage], at time: Int64) {
        let (call, database) = (executor.call, executor.call.database)
        let modes = call.keyspaces.map { ($0, exchange(&$0.lazyExpiry, with: .ignore)) }
        executor.frame.enterTransaction()
        withTime(time) {
            for (change, readers) in changes {
                call.effects?.readers = readers
                apply(change, isQuiet: true)
            }
        }
        executor.frame.leaveTransaction()
        call.effects?.readers = .all
        call.database = database
        for (keyspace, mode) in modes { keyspace.lazyExpiry = mode }
        messages.forEach(executor.broker.release)
    }

    package func keep(_ accesses: DraftAccesses) { accesses.apply { executor.call.keyspace(of: $0) } }

    /// Removes a locked key without a draft, if it has expired at `time`. The lock would keep it alive.
    ///
    /// - Returns: false if only the drafts lack it, because writes are paused.
    package func removeIfExpired(_ name: KeyName, at time: Int64, _ drafts: Drafts) -> Bool {
        withKey(name) { key in
            let keyspace = executor.call.keyspace(of: key)
            guard keyspace.storedEntry(of: key, in: name.database)?.expiry ?? .max < min(time, keyspace.now),
                !drafts.contains(key, in: name.database)
            else { return true }
            let pinnedKeys = keyspace.pinnedKeys.take()
            defer { keyspace.pinnedKeys = pinnedKeys }
            guard !keyspace.contains(key, in: name.database), keyspace.storedEntry(of: key, in: name.database) != nil
            else { return true }
            drafts.hide(key, in: name.database, of: keyspace)
            return false
        }
    }

    /// Whether only its lock keeps a key alive.
    package func hasExpired(_ name: KeyName) -> Bool {
        withKey(name) { key in
            let keyspace = executor.call.keyspace(of: key)
            return keyspace.storedEntry(of: key, in: name.database)?.expiry ?? .max < keyspace.now
        }
    }

    /// Whether a key may have been removed for an expiry at or after `time`.
    package func mayHaveExpired(_ name: KeyName, since time: Int64) -> Bool {
        withKey(name) { executor.call.keyspace(of: $0).recentExpiries.mayContain($0.hash, since: time) }
    }

    /// The patterns of SORT need this right on each node whose keys they name.
    package func mayReadAllKeys(_ session: Session) -> Bool {
        guard session.obstacles.contains(.restricted), let user = session.user else { return true }
        return [user, session.secondUser ?? user].allSatisfy { $0.selectors.contains(where: \.keys.allowReadingAll) }
    }

    package func value(of name: PatternValues.Name, in database: Int) -> [UInt8]? {
        executor.call.database = database
        return executor.call.value(of: name)
    }

    package func hasLocked(_ partitions: PartitionSet) -> Bool {
        !executor.isStalled && executor.call.hold.set.isSuperset(of: partitions)
    }
}
