// Waits with a `WaitSignal`. Such a command never runs again by itself: it only signals that a key may be ready, and
// its client decides where to take an element.
//
// Each change of a list or sorted set signals one client, so that a hundred waiting workers do not all ask for
// one element. Its pop is a change too, which signals the next if elements are left. The client may also not
// come. So the next one looks again after a moment, and then signals four times as many, because a whole entry node may hang.
// The consumers of a stream's group form such a line, too.

internal import ApusCluster
internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

extension Executor {
    /// How long a client has for the element that it was told of.
    private static let claimMilliseconds: Int64 = 50

    /// The clients that one change has reached, for each line in which they wait.
    struct SignalCounts {
        fileprivate var ofKey = 0
        fileprivate var ofGroups: [[UInt8]: Int] = [:]
    }

    /// Signals a client whose key has changed, if that concerns it, and it is not behind another one. Returns whether the
    /// wait has ended.
    func signal(_ wait: Wait, of key: Key, _ awaited: AwaitedKey, _ counts: inout SignalCounts) -> Bool {
        guard !wait.hasEnded else { return false }
        // It may have been the next in line for its other keys.
        defer {
            for item in wait.items where item.key != awaited && wait.hasEnded {
                core.observers[item.partition].waits.makeReady(item)
            }
        }
        guard wait.type == .stream else { return signal(wait, earlierCount: &counts.ofKey) }
        for item in wait.items where item.key == awaited {
            switch item.streamWait?.news(of: key, in: awaited.database, call) ?? .forAll {
            case .nothing: continue
            case .forAll: return signalAtOnce(wait)
            case .forOne(let group): return signal(wait, earlierCount: &counts.ofGroups[group, default: 0])
            }
        }
        return false
    }

    private func signal(_ wait: Wait, earlierCount: inout Int) -> Bool {
        let count = frame.signalCount
        guard earlierCount < count else {
            if earlierCount == count {
                post(
                    .perform { [time = now + Self.claimMilliseconds] executor in
                        wait.signalCount = min(4 * count, 1 << 20)
                        executor.setRetryTime(time, of: wait)
                    },
                    to: wait.session.worker
                )
            }
            earlierCount += 1
            return false
        }
        guard signalAtOnce(wait) else { return false }
        earlierCount += 1
        return true
    }

    private func signalAtOnce(_ wait: Wait) -> Bool {
        guard wait.beginTrying() else { return false }
        wait.endTrying(isServed: true)
        post(.served(wait, reply: wait.signal?.reply, ticks: 0), to: wait.session.worker)
        unlist(.wait(wait))
        return true
    }

    /// Lets the other waits look at the keys of a client that has left, because it may have been the next in
    /// line. The partitions must be locked.
    func passOnSignal(of wait: Wait) {
        guard wait.onlySignals else { return }
        for item in wait.items { core.observers[item.partition].waits.makeReady(item) }
    }

    /// Makes a waiting client try again if the slot map has changed for one of its keys.
    func signalIfMoved(_ wait: Wait, by map: SlotMap) {
        let slots = wait.items.map { $0.bytes.withBytes { placement.slot(of: $0, in: wait.database) } }
        guard isMisplaced(wait) || slots.contains(where: { !map.servesHere($0) && !map.waitsForHandOver($0) }) else {
            return
        }
        _ = unblock(wait.session) { wait.signal?.reply.withBytes($0.append) }
    }
}
