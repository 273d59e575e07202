// SCAN. The cursor names a slot, whose owner scans it and the next ones that it serves (`PortableCursor`).
//
// At the end of a shard the job goes on with the next, until it has enough keys. So a small database is scanned in one
// call, as on one server.

internal import ApusCommands
internal import ApusEngine
internal import ApusLink
internal import ApusProtocol
internal import ApusTransactions

final class ScanJob: GatewayJob {
    private static let stepLimit = 16

    private let command: Command
    private var request: Request
    private let wantedCount: Int
    private var batch: Batch?
    private var stepCount = 0
    private let keys = ReplyBuffer(capacity: 256)
    private var keyCount = 0

    init(_ request: ParsedRequest, _ client: Forwarder) {
        command = request.command
        self.request = Request(words: request.arguments.arrays)
        wantedCount = if case .cursor(_, let count) = request.command.scope { count(request.arguments) } else { 0 }
    }

    func advance(_ client: Forwarder, _ reply: ReplyBuffer) -> Bool {
        while true {
            let batch = batch ?? beginStep(client)
            guard batch.exchangeParts(client) else { return false }
            if let answer = batch.answer(to: batch.plan.parts[0])?.reply, case let pair = answer.elements,
                pair.count == 2
            {
                request.words[command.cursorPosition] = pair[0].string.array
                keys.append(pair[1].body)
                keyCount += Int(pair[1].headNumber)
            } else if stepCount == 1 {
                batch.writeFinished(to: reply, client.gateway)
                return true
            } else {
                break  // The client gets the error with its next call.
            }
            guard cursor.isBetweenShards, keyCount < wantedCount, stepCount < Self.stepLimit else { break }
            end(client)
        }
        reply.array(2)
        request.words[command.cursorPosition].withBytes(reply.bulk)
        reply.array(keyCount)
        reply.append(keys.unsent)
        return true
    }

    private var cursor: PortableCursor { request.words[command.cursorPosition].withBytes { PortableCursor($0) } }

    private func beginStep(_ client: Forwarder) -> Batch {
        let batch = client.gateway.takeBatch(in: client.session.database)
        let slot = client.gateway.topology.placement.slot(ofDatabase: client.session.database) ?? cursor.slot
        request.encoded.withBytes { batch.plan.add($0, as: command, slots: [slot], writes: false) }
        self.batch = batch
        stepCount = stepCount + 1
        return batch
    }

    func end(_ client: Forwarder) { batch.take()?.end(client) }
}
