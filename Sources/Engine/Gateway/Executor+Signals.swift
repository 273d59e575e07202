// The waits of remote sessions. A remote session's blocked command never runs again by itself: it only signals that a
// key may be ready, and the entry node decides where to take an element.
//
// Each change of a list or sorted set signals one remote session, so that a hundred waiting workers do not all ask for
// one element. Its pop is a change too, which signals the next if elements are left. The remote session may also not
// come. So the next one looks again after a moment.

internal import ApusCluster
internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

extension Executor {
    /// How long a remote session has for the element that it was told of.
    private static let claimMilliseconds: Int64 = 50

    /// Tells the entry node that the running command waits.
    func announce(_ request: WaitRequest) {
        let replacements = Dictionary(request.replacements.map { ($0.index, $0.text) }) { $1 }
        let notice = RemoteNotice.waiting(
            milliseconds: request.deadline.map { $0 - call.now },
            replacements: replacements
        )
        notice.encoded.withBytes(reply.append)
    }

    /// Signals a remote session whose key has changed, unless it is behind another one. Returns whether the wait has
    /// ended.
    ///
    /// - Parameter earlierCount: the remote sessions that this change has reached.
    func signal(_ wait: Wait, earlierCount: inout Int) -> Bool {
        guard !wait.hasEnded else { return false }
        defer { earlierCount += 1 }
        // All readers of a stream may want the same entry.
        guard earlierCount == 0 || wait.type == .stream else {
            let time = now + Self.claimMilliseconds
            if earlierCount == 1 { post(.perform { $0.setRetryTime(time, of: wait) }, to: wait.session.worker) }
            return false
        }
        guard wait.beginTrying() else {
            earlierCount -= 1
            return false
        }
        wait.endTrying(isServed: true)
        post(.served(wait, reply: RemoteNotice.ready.encoded, ticks: 0), to: wait.session.worker)
        unlist(.wait(wait))
        return true
    }

    /// Lets the other waits look at the keys of a remote session that has left, because it may have been the next in
    /// line. The partitions must be locked.
    func passOnSignal(of wait: Wait) {
        guard wait.onlySignals, wait.type != .stream else { return }
        for item in wait.items { core.observers[item.partition].waits.makeReady(item) }
    }

    /// Makes a waiting remote session try again if the slot map has changed for one of its keys.
    func signalIfMoved(_ wait: Wait, by map: SlotMap) {
        let slots = wait.items.map { $0.bytes.withBytes { hashSlot(of: $0) } }
        guard slots.contains(where: { !map.servesHere($0) && !map.waitsForHandOver($0) }) else { return }
        _ = unblock(wait.session) { RemoteNotice.ready.encoded.withBytes($0.append) }
    }
}
