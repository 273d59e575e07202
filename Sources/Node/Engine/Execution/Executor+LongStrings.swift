// Moves long strings between sockets and the keyspace without copies.
//
// A command that replies with one still has the lock of its key, so no writer can change the string meanwhile. The socket takes what it has
// room for, and only the rest is copied.

internal import ApusCommands
public import ApusProtocol

extension Executor {
    public var input: InputBuffer? { session?.input }

    public func reply(long string: Bytes, to reply: ReplyBuffer) {
        guard let session, reply.mark == 0, !isInTransaction, !isInScript, !isReplaying, !isStalled,
            session.obstacles.isSubset(of: .restricted), obstacles.isDisjoint(with: [.countedBySlot, .measured]),
            string.count + 32 < min(reply.limit, settings.largeReplyByteCount)
        else { return reply.bulk(string) }
        Array("$\(string.count)\r\n".utf8).withBytes { head in
            let parts = [head, string, head[head.count - 2..<head.count]]
            var sentCount = host.sendAtOnce(parts, to: session, beforeChange: call.command.flags.contains(.write))
            for part in parts {
                reply.append(part[min(sentCount, part.count)..<part.count])
                sentCount = max(0, sentCount - part.count)
            }
        }
    }
}
