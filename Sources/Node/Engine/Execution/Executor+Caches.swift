// Finds out whether work stays in `cache-databases`, where it needs no write quorum (docs/internals/caches.md).
//
// The answer may err in only one direction: work that might touch anything else follows the strict rules.

public import ApusCommands
internal import ApusProtocol

/// The kinds of databases whose keys a reply may show or confirm.
public struct ReplyContent: OptionSet, Sendable {
    public let rawValue: UInt8
    public init(rawValue: UInt8) { self.rawValue = rawValue }

    public static let data = ReplyContent(rawValue: 1 << 0)
    public static let caches = ReplyContent(rawValue: 1 << 1)
}

/// The kinds of databases that the requests of a run have used. It is kept only with caches and a write quorum.
struct CacheUse {
    /// Whether the requests of the present batch are examined one by one.
    var isOn = false
    private(set) var hasUsedCaches = false
    /// Whether one request has used both kinds.
    private(set) var hasMixedKinds = false
    private var ofRequest: ReplyContent = []

    var isRequestInCaches: Bool { isOn && ofRequest == .caches }

    mutating func beginRequest() { ofRequest = [] }

    mutating func note(_ kinds: ReplyContent) {
        ofRequest.formUnion(kinds)
        if kinds.contains(.caches) { hasUsedCaches = true }
        if ofRequest == [.data, .caches] { hasMixedKinds = true }
    }
}

extension Executor {
    /// The content of the replies of the present run. Known only with `replica-write-quorum`.
    public var replyContent: ReplyContent {
        guard hasUsedData else { return frame.cacheUse.hasUsedCaches ? .caches : [] }
        return frame.cacheUse.hasMixedKinds ? [.data, .caches] : .data
    }

    /// The content of a reply that comes after the run of its command.
    public func content(ofLateReplyTo command: Command?, in database: Int) -> ReplyContent {
        guard command?.usesData != false else { return [] }
        guard !adopted.caches.isEmpty else { return .data }
        guard let command, command.staysInDatabase, !command.runsTransaction, !command.flags.contains(.runsScript)
        else { return [.data, .caches] }
        return isCache(database) ? .caches : .data
    }

    @inline(__always)
    func isCache(_ database: Int) -> Bool { adopted.caches.contains(DatabaseMask(database)) }

    /// Whether the commands of `work` stay in a cache. A script may leave it later.
    func isInCache(_ work: WorkUnit) -> Bool {
        guard !adopted.caches.isEmpty, work.command.staysInDatabase else { return false }
        switch work.kind {
        case .request:
            return isCache(work.session.database)
                && !(work.command.runsTransaction && work.session.transaction?.staysInDatabase == false)
        case .scriptCall(_, let script): return script.remoteDatabase == nil && isCache(call.database)
        case .part: return false
        }
    }

    /// Notes that a request is about to run in the selected database.
    ///
    /// - Parameter command: nil for a step of a transaction across shards, and for an unknown command.
    @inline(never)
    func noteRequest(_ command: Command?) {
        frame.cacheUse.beginRequest()
        if frame.dataUse == .inRequest { frame.dataUse = .certain }
        guard let command else { return frame.cacheUse.note(.data) }
        // The commands that it runs tell whether it leaves the cache.
        if isCache(call.database), command.runsTransaction || command.flags.contains(.runsScript) { return }
        let kinds = kinds(of: command, in: call.database)
        frame.cacheUse.note(kinds)
        if kinds.contains(.data), command.usesData { noteDataInRequest() }
    }

    /// Notes a command of a transaction or a script.
    @inline(never)
    func noteInnerCommand(_ command: Command) { noteUse(of: kinds(of: command, in: call.database)) }

    /// Notes a database on whose keys a transaction depends.
    func noteCondition(in database: Int) { noteUse(of: isCache(database) ? .caches : .data) }

    /// A transaction across shards must not rely on a change of a cache that a failover can take back.
    func noteDatabases(of part: TransactionPart) {
        guard frame.cacheUse.isOn else { return }
        if part.keys.contains(where: { isCache($0.database) })
            || part.statements.contains(where: { kinds(of: $0.command, in: $0.database).contains(.caches) })
        {
            frame.cacheUse.note(.caches)
        }
    }

    /// Whether the changes may be lost without a broken promise.
    func areOnlyOfCaches(_ effects: Effects) -> Bool {
        guard !adopted.caches.isEmpty, effects.databases.isSubset(of: adopted.caches) else { return false }
        return effects.areRemovals || session != nil && frame.cacheUse.isRequestInCaches
    }

    private func kinds(of command: Command, in database: Int) -> ReplyContent {
        guard command.staysInDatabase else {
            let reachesOthers =
                command.usesOtherDatabases
                || !command.traits.isDisjoint(with: [.usesAllDatabases, .namesOnlyDatabases])
            return command.usesData && (reachesOthers || isCache(database)) ? [.data, .caches] : .data
        }
        return !command.usesData ? [] : isCache(database) ? .caches : .data
    }

    private func noteUse(of kinds: ReplyContent) {
        frame.cacheUse.note(kinds)
        if kinds.contains(.data), !adopted.isWithoutSlots { frame.dataUse = .certain }
    }
}
