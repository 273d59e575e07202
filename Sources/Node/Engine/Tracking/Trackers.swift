// The tracking clients of one worker, and the invalidations that the worker has not posted yet.

/// Thread: the worker's.
struct Trackers {
    typealias Delivery = (message: Message, worker: Int)

    /// The sessions that have switched tracking on.
    private var sessions: [Int64: Session] = [:]
    /// The session whose blocked command is running again; nil while other commands run.
    private(set) var retryingSessionID: Int64?
    /// The invalidations that this command has caused. They are posted after its reply.
    private var heldBack: [Delivery] = []

    /// Without remote sessions.
    private(set) var clientCount = 0

    var isEmpty: Bool { sessions.isEmpty }
    var ids: some Collection<Int64> { sessions.keys }

    subscript(id: Int64) -> Session? { sessions[id] }

    /// Adds or removes a session after its tracking has changed.
    mutating func update(_ session: Session) {
        let formerCount = sessions.count
        sessions[session.id] = session.tracking == nil ? nil : session
        if !session.isRemote { clientCount += sessions.count - formerCount }
    }

    /// Holds invalidations back until `endRetry`.
    mutating func beginRetry(ofSession id: Int64) { retryingSessionID = id }

    /// Keeps an invalidation if a blocked command is running again. Returns false if the caller must post it now.
    mutating func holdBack(_ message: Message, to worker: Int) -> Bool {
        guard retryingSessionID != nil else { return false }
        heldBack.append((message, worker))
        return true
    }

    /// Returns the invalidations that the caller must post now.
    mutating func endRetry() -> [Delivery] {
        retryingSessionID = nil
        return exchange(&heldBack, with: [])
    }
}

/// The changes that were not yet sent to the tracking clients with BCAST.
struct ChangedKeys {
    private var changes: [ChangedKey] = []

    var isEmpty: Bool { changes.isEmpty }

    /// - Parameter changer: the client's ID; nil if no client made the change.
    mutating func note(_ key: [UInt8], changer: Int64?) { changes.append(ChangedKey(bytes: key, changer: changer)) }

    /// Returns each key once, in the order of the first changes, and forgets them.
    mutating func take() -> [ChangedKey] {
        var (keys, indices): ([ChangedKey], [[UInt8]: Int]) = ([], [:])
        for key in changes {
            guard let index = indices[key.bytes] else {
                indices[key.bytes] = keys.count
                keys.append(key)
                continue
            }
            // NOLOOP must not hide the change of another client.
            if keys[index].changer != key.changer { keys[index] = ChangedKey(bytes: key.bytes, changer: nil) }
        }
        changes.removeAll(keepingCapacity: true)
        return keys
    }

    mutating func removeAll() { changes.removeAll() }
}
