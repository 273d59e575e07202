// Keeps the messages and key events of a commit across shards until that commit is safe, and later ones behind them.
//
// If a restart or a failover takes a commit back, the intent is committed again, or the transaction is aborted. So a
// message that left earlier would come twice, or announce a change that never happens.

internal import ApusCluster

/// The ends of a node's logs after a commit.
public struct CommitPoint: Sendable {
    package let logOffset: Int64
    package let fileOffset: Int64
    /// When the commit's client stops waiting for replicas, in steady milliseconds.
    package let deadline: Int64

    package init(logOffset: Int64, fileOffset: Int64, deadline: Int64) {
        self.logOffset = logOffset
        self.fileOffset = fileOffset
        self.deadline = deadline
    }
}

public enum CommitSafety: Sendable {
    /// The disk or the replicas have yet to confirm the commit.
    case open
    case safe
    /// The node has lost its role, so its successor decides whether the commit has happened.
    case lost
}

/// The messages of one commit, in their order.
package struct CommittedMessages: Sendable {
    package let messages: [HeldMessage]
    let point: CommitPoint
}

/// Has no lock and no clock. `MessageGate` shares it among the workers.
struct MessageQueue {
    enum Outcome { case passes, queued, dropped }

    private enum Entry {
        case commit(CommittedMessages)
        /// It waits only to keep the order.
        case follower(HeldMessage)
    }

    /// Above this size, commands that can cause messages wait.
    static let crowdedByteCount = 1 << 20
    /// Above this size, further followers are dropped. Expiry and other nodes do not wait as commands do.
    static let followerByteLimit = 64 << 20

    /// The first one is always a commit.
    private var entries: [Entry] = []
    private(set) var byteCount = 0
    private var followerByteCount = 0
    /// Whether the first commit has passed its deadline. Only the messages of this shard's slots go on waiting then, so
    /// that a shard without its replicas or its disk does not stop PUBLISH.
    private var isOverdue = false

    var isEmpty: Bool { entries.isEmpty }
    /// Whether commands that can cause messages must wait.
    var isCrowded: Bool { byteCount > Self.crowdedByteCount && !isOverdue }

    /// The commit that all messages wait for.
    var firstPoint: CommitPoint? { if case .commit(let commit) = entries.first { commit.point } else { nil } }

    mutating func append(_ commit: CommittedMessages) {
        entries.append(.commit(commit))
        byteCount += commit.messages.reduce(0) { $0 + $1.byteCount }
    }

    /// Decides about a message that belongs to no commit across shards.
    mutating func admit(_ message: HeldMessage) -> Outcome {
        guard !isEmpty, !isOverdue || message.kind != .plain else { return .passes }
        guard followerByteCount < Self.followerByteLimit else { return .dropped }
        entries.append(.follower(message))
        byteCount += message.byteCount
        followerByteCount += message.byteCount
        return .queued
    }

    /// Removes the messages that need not wait any more, and returns those to publish, in their order.
    mutating func takeReleased(at now: Int64, safety: (CommitPoint) -> CommitSafety) -> [HeldMessage] {
        var released: [HeldMessage] = []
        var (count, areChangesLost) = (0, false)
        scan: for entry in entries {
            switch entry {
            case .commit(let commit):
                switch safety(commit.point) {
                case .open: break scan
                case .safe: released += commit.messages
                case .lost: areChangesLost = true
                }
                byteCount -= commit.messages.reduce(0) { $0 + $1.byteCount }
            case .follower(let message):
                // The change of such an event follows the lost commit in the log.
                if !areChangesLost || message.kind != .keyEvent { released.append(message) }
                noteRemoval(ofFollower: message)
            }
            count += 1
        }
        entries.removeFirst(count)
        if isEmpty, entries.capacity > 1024 { entries = [] }
        let wasOverdue = isOverdue
        isOverdue = firstPoint.map { now >= $0.deadline } ?? false
        if isOverdue, !wasOverdue { released += takePlainFollowers() }
        assert(isEmpty ? byteCount == 0 && followerByteCount == 0 : firstPoint != nil)
        return released
    }

    private mutating func takePlainFollowers() -> [HeldMessage] {
        var taken: [HeldMessage] = []
        entries.removeAll { entry in
            guard case .follower(let message) = entry, message.kind == .plain else { return false }
            taken.append(message)
            return true
        }
        for message in taken { noteRemoval(ofFollower: message) }
        return taken
    }

    private mutating func noteRemoval(ofFollower message: HeldMessage) {
        byteCount -= message.byteCount
        followerByteCount -= message.byteCount
    }
}

extension HeldMessage {
    /// An estimate of its memory.
    fileprivate var byteCount: Int { publication.channel.count + publication.message.count + 128 }
}
