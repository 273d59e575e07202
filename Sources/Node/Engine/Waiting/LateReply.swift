// Replies that other threads complete, such as those of CLUSTER INFO, CLIENT LIST and MIGRATE.
//
// The command leaves a gap in its reply, and gives the other thread a ticket for it. After the command, or after its
// transaction, the session is suspended until all gaps are filled. No partition is locked meanwhile. Only a script
// keeps its locks and waits for the other thread.

internal import ApusProtocol
internal import Synchronization

/// Thread: the client's worker.
public final class LateReply: @unchecked Sendable {
    let session: Session
    /// The bytes that the command or its transaction has written itself.
    private var written: [UInt8] = []
    private var gaps: [(offset: Int, part: [UInt8]?)] = []
    private var missing = 0
    /// The rest of a paused transaction, which continues when the gaps are filled.
    var rest: PausedTransaction?
    /// Thread: any.
    fileprivate let isAbandoned = Atomic(false)

    init(of session: Session) { self.session = session }

    /// - Parameter offset: the place of the part, in bytes from the beginning of the reply.
    func addGap(at offset: Int) -> Ticket {
        gaps.append((offset, nil))
        missing += 1
        return Ticket(reply: self, gap: gaps.count - 1)
    }

    func abandon() { isAbandoned.store(true, ordering: .relaxed) }

    var isComplete: Bool { missing == 0 }

    func setWritten(_ bytes: Bytes) { written = bytes.array }

    /// - Returns: whether the reply is complete now.
    func fill(_ gap: Int, with part: [UInt8]) -> Bool {
        if gaps[gap].part == nil { missing -= 1 }
        gaps[gap].part = part
        return isComplete
    }

    func write(to reply: ReplyBuffer) {
        var offset = 0
        written.withBytes { written in
            for gap in gaps {
                reply.append(written[offset..<gap.offset])
                gap.part?.withBytes { reply.append($0) }
                offset = gap.offset
            }
            reply.append(written[offset..<written.count])
        }
    }
}

/// Allows another thread to write one part of a reply, once. The part is discarded if the client has disconnected.
public struct Ticket: Sendable {
    let reply: LateReply
    let gap: Int
    /// The worker that must get the part.
    public let worker: Int

    /// Whether the client has disconnected, so that work without effects can stop.
    public var isAbandoned: Bool { reply.isAbandoned.load(ordering: .relaxed) }

    fileprivate init(reply: LateReply, gap: Int) {
        self.reply = reply
        self.gap = gap
        worker = reply.session.worker
    }
}
