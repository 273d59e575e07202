// The state of the node as the scripts of an admitted transaction see it. It does not change while the transaction
// runs, because a script that is refused in the middle would leave the transaction half done.

internal import ApusCluster
internal import ApusCommands
internal import ApusProtocol

struct WriteLimits {
    let refusal: CommandRefusal?
    let isOutOfMemory: Bool
    var fullDatabases: [DatabaseLimit] = []
    /// Whether a script has got `refusal`.
    var hasRefused = false
}

extension Admission {
    /// Runs the commands of a transaction under the present limits, unless it has limits already.
    ///
    /// - Parameter isInCache: whether the transaction, apart from its scripts, stays in a cache database.
    func withFixedLimits(for session: Session, isOutOfMemory: Bool, isInCache: Bool = false, _ body: () -> Void) {
        guard executor.frame.limits == nil else { return body() }
        executor.frame.limits = WriteLimits(
            refusal: executor.adopted.refusalOfWrites(for: session, isInCache: isInCache),
            isOutOfMemory: isOutOfMemory,
            fullDatabases: executor.settings.limitsDatabases ? executor.databaseLimiter.fullDatabases(for: session) : []
        )
        body()
        executor.frame.limits = nil
    }

    /// Finds out whether scripts write, by running them with all writes refused. `body` must have no other writes.
    ///
    /// - Returns: false if one has tried. The run has then left no reply and no message, so it can be repeated.
    func runRefusingWrites(with refusal: CommandRefusal, for session: Session, _ body: () -> Void) -> Bool {
        assert(executor.frame.limits == nil)
        let (mark, database) = (executor.reply.mark, session.database)
        executor.frame.limits = WriteLimits(refusal: refusal, isOutOfMemory: false)
        executor.frame.heldMessages = []
        body()
        let messages = executor.frame.heldMessages.take() ?? []
        // A reply that other threads complete cannot be taken back.
        guard executor.frame.limits.take()?.hasRefused == true, session.suspension == nil else {
            for (publication, isSharded) in messages { executor.broker.publish(publication, sharded: isSharded) }
            return true
        }
        executor.frame.takeLateReply()?.abandon()
        executor.reply.rewind(to: mark)
        session.database = database
        executor.call.database = database
        return false
    }
}
