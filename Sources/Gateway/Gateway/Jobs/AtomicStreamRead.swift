// The transactions of an XREAD or XREADGROUP that waits on several shards, and must see each other transaction whole.
//
// One transaction turns all `$` into the ids of one moment. Another one reads all streams, when a `StreamPeek` of the
// `BlockingJob` has found entries. No key is locked while the command waits.

internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol

struct AtomicStreamRead {
    enum Outcome {
        /// The entries, an error, or the null of a command without BLOCK.
        case reply([UInt8])
        /// The command must wait for so long since its start; for ever if nil.
        case nothing(milliseconds: Int64?)
        /// A shard was unavailable, and the transaction has not run.
        case postponed
        /// The deliveries exceed `script-memory-limit`, so each shard must make its own.
        case tooLarge(error: [UInt8])
    }

    private enum Purpose { case findsLastIDs, reads }

    private let command: Command
    private let layout: KeyLayout
    /// Nil if the command does not wait.
    private let peek: StreamPeek?
    private var due: Purpose?
    private var job: CrossShardJob?

    /// - Parameter expectsEntries: whether it should read before any peek.
    init(_ command: Command, _ words: [[UInt8]], _ layout: KeyLayout, expectsEntries: Bool) {
        self.command = command
        self.layout = layout
        let owned = OwnedArguments(words)
        peek = withExtendedLifetime(owned) { StreamPeek(owned.arguments) }
        let openCount = command.mayChangeAnything ? 0 : positionsOfOpenIDs(in: words).count
        if peek == nil || expectsEntries && openCount == 0 {
            due = .reads
        } else if openCount > 1 {
            due = .findsLastIDs
        }
    }

    /// Whether `advance` must be called until it has an outcome.
    var isDue: Bool { due != nil }
    var isPreparing: Bool { job?.isPreparing == true }

    func peekRequest(for words: [[UInt8]]) -> [[UInt8]]? { peek?.request(for: words) }

    mutating func noteEntries() { due = .reads }

    /// - Parameter words: the words of the command, in which this function replaces `$`.
    mutating func advance(_ words: inout [[UInt8]], _ client: Forwarder) -> Outcome? {
        assert(isDue)
        if job == nil {
            let request = due == .findsLastIDs ? peekRequest(for: words) : nil
            job = CrossShardJob(command, OwnedArguments(request ?? words), client)
        }
        let reply = ReplyBuffer(capacity: 256)
        reply.version = client.session.version
        guard job?.advance(client, reply) == true else { return nil }
        end(client)
        let (purpose, answer) = (due.take(), reply.unsent.array)
        return answer.withBytes { bytes in
            if client.isBlocked, bytes.begins(with: "-CLUSTERDOWN") { return .postponed }
            if bytes.begins(with: "-ERR The changes of a script across shards exceed") {
                return .tooLarge(error: answer)
            }
            guard let peek, !bytes.isError, purpose == .findsLastIDs || bytes.isNull else { return .reply(answer) }
            if purpose == .findsLastIDs { replaceOpenIDs(in: &words, by: bytes, version: reply.version) }
            return .nothing(milliseconds: peek.milliseconds == 0 ? nil : peek.milliseconds)
        }
    }

    mutating func end(_ client: Forwarder) { job.take()?.end(client) }

    private func positionsOfOpenIDs(in words: [[UInt8]]) -> [Int] {
        (layout.first + layout.count..<layout.end).filter { words[$0] == [UInt8(ascii: "$")] }
    }

    private func replaceOpenIDs(in words: inout [[UInt8]], by answer: Bytes, version: UInt8) {
        let items = version == 2 ? answer.elements.flatMap(\.elements) : answer.elements
        var lastIDs: [[UInt8]: [UInt8]] = [:]
        for index in stride(from: 1, to: items.count, by: 2) {
            lastIDs[items[index - 1].string.array] = items[index].string.array
        }
        for position in positionsOfOpenIDs(in: words) {
            if let id = lastIDs[words[position - layout.count]] { words[position] = id }
        }
    }
}
