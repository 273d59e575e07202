// The functions that a feature with a `FeatureState` needs from its worker, and the ways to that state.

public import ApusCommands
public import ApusConfiguration
public import ApusProtocol
internal import Synchronization

public enum Audience: Sendable {
    /// Each primary answers while it has exactly the slots that the entry node expects.
    case shards
    /// The members that can be reached in a moment.
    case members
}

/// Thread: the worker's, unless a function says otherwise.
public protocol FeatureHost: AnyObject {
    /// Whether the node is in a cluster that can share definitions, and whose members can run each other's commands.
    var sharesDefinitions: Bool { get }
    var hasSharedDefinitions: Bool { get }
    /// How long a command may wait for other nodes (`gateway-timeout`).
    var patienceMilliseconds: Int64 { get }

    /// Changes definitions on all members. Both functions run on the cluster's thread.
    ///
    /// - Parameters:
    ///   - change: gets all definitions, and returns the changed ones. The description of its error is the reply.
    ///   - completion: gets the error reply, or nil.
    func share(
        _ change: @escaping @Sendable (SharedDefinitions) throws -> SharedDefinitions,
        then completion: @escaping @Sendable (String?) -> Void
    )

    /// Runs a command on other nodes in the name of a client. It may run twice on one.
    ///
    /// - Parameter completion: gets an error reply, or one array with the elements of all replies.
    func ask(
        _ audience: Audience,
        _ words: [[UInt8]],
        for session: Session,
        then completion: @escaping ([UInt8]) -> Void
    )

    /// Runs `body` on a new thread of a low priority. Returns false if the node has ended or the system refuses.
    func startThread(named name: String, _ body: @escaping @Sendable () -> Void) -> Bool
}

extension FeatureHost {
    public func removeSharedDefinitions(then completion: @escaping @Sendable (String?) -> Void) {
        share({ $0.filter { $0.value != nil }.mapValues { _ in nil } }, then: completion)
    }
}

extension Executor {
    /// Nil in a simulation.
    public var featureHost: (any FeatureHost)? { host as? any FeatureHost }

    public var queryMemory: QueryMemory? { core.memory.queries }

    public var typeDefaults: TypeDefaults {
        call.effects?.noteLocalResult()
        return settings.typeDefaults
    }

    /// Whether a client's command may allocate a block. Evictions make room for it afterwards, if the policy allows them.
    public func hasRoom(for byteCount: Int) -> Bool {
        guard settings.isMemoryLimited, !isReplaying, byteCount > 64 << 10 else { return true }
        publishMemory()
        return byteCount <= min(core.memory.roomWithoutKeys, settings.mayEvict ? .max : core.memory.roomAfterCooling)
    }

    /// Calls `retry` on this worker at the next tick, or at an earlier `resumeRetries`.
    public func later(_ retry: @escaping @Sendable (Executor) -> Void) {
        let worker = index
        core.retries.withLock { $0.append((worker, retry)) }
    }

    public func resumeRetries() {
        for (worker, retry) in core.retries.withLock({ exchange(&$0, with: []) }) {
            core.post(.perform(retry), to: worker)
        }
    }

    /// Tells the features of an event. All partitions must be locked.
    public func tellFeatures(_ event: FeatureEvent) { for state in core.featureStates { state.handle(event, call) } }

    /// Returns a test for the keys of database 0 that the running command may read or write; nil if it may use all.
    public func keyFilter(writing: Bool = false) -> (@Sendable (Bytes) -> Bool)? {
        guard let session, session.obstacles.contains(.restricted), !isReplaying, let user = session.user else {
            return nil
        }
        let rights = [user, session.secondUser].compactMap { $0 }.map { user in
            user.selectors.filter { $0.denial(of: call.command, call.arguments, database: 0) == nil }.map(\.keys)
        }
        if rights.allSatisfy({ $0.contains { $0.allowAll(writing: writing) } }) { return nil }
        return { key in rights.allSatisfy { $0.contains { $0.allow(key, writing: writing) } } }
    }
}
