// Turns the answers to the parts of a `Batch` into the replies to its commands, in their order.

internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusTransactions

struct BatchReplies {
    /// A stream drops its written replies when they have so many bytes.
    private static let discardedByteCount = 64 << 10

    /// Whether the commands are those of a client.
    var isCounted = false
    /// The size of the replies that were written.
    private(set) var byteCount = 0
    /// The commands before this part were written.
    private var nextPart = 0
    /// Nil stands for a null array.
    private var errors: [GatewayError?] = []
    private var crossShardReplies: [ReplyBuffer] = []
    private var merger = ReplyMerger()

    mutating func removeAll() {
        (byteCount, nextPart) = (0, 0)
        if !errors.isEmpty || !crossShardReplies.isEmpty { (errors, crossShardReplies) = ([], []) }
    }

    mutating func keep(_ error: GatewayError?) -> BatchPlan.Part.State {
        errors.append(error)
        return .failed(errors.count - 1)
    }

    mutating func keep(_ reply: ReplyBuffer) -> BatchPlan.Part.State {
        crossShardReplies.append(reply)
        return .ranAcrossShards(crossShardReplies.count - 1)
    }

    /// Writes the next commands that are done. Returns false if it has stopped because `output` has `byteLimit` bytes.
    ///
    /// - Parameters:
    ///   - mayDiscard: whether a stream may drop all bytes up to a reply that is written.
    ///   - stream: returns that of a lane.
    mutating func write(
        _ plan: BatchPlan,
        before end: Int,
        to output: ReplyBuffer,
        byteLimit: Int,
        mayDiscard: Bool,
        _ gateway: Gateway,
        stream: (Int) -> LinkStream
    ) -> Bool {
        while nextPart < end {
            let (parts, start) = (plan.partsOfCommand(from: nextPart), output.count)
            guard parts.upperBound <= end, parts.allSatisfy({ plan.parts[$0].isDone }) else { return true }
            guard start < byteLimit else { return false }
            if !plan.transactions.isEmpty, let queued = plan.transactions[plan.parts[nextPart].operation] {
                write(queued, in: plan, to: output, gateway, stream: stream)
                if mayDiscard, case .answered(let lane, let range) = plan.parts[nextPart].state {
                    Self.discard(range, of: stream(lane))
                }
                (byteCount, nextPart) = (byteCount + output.count - start, parts.upperBound)
                continue
            }
            if parts.count == 1, case .answered(let lane, let range) = plan.parts[nextPart].state {
                let stream = stream(lane)
                let isHuge = range.count > Multiplexer.portion && range.count > stream.received.count / 2
                if isHuge, mayDiscard || plan.parts.count == 1, output.isEmpty {
                    stream.discard(upTo: range.lowerBound - stream.discardedCount)
                    stream.moveReply(byteCount: range.count, to: output)
                } else {
                    guard range.count < byteLimit || output.isEmpty else { return false }
                    output.append(stream.reply(at: range))
                    if mayDiscard { Self.discard(range, of: stream) }
                }
            } else {
                writeReply(of: parts, in: plan, to: output, gateway, stream: stream)
                for index in parts where mayDiscard {
                    if case .answered(let lane, let range) = plan.parts[index].state {
                        Self.discard(range, of: stream(lane))
                    }
                }
            }
            byteCount += output.count - start
            if isCounted {
                let command = plan.operations[plan.parts[nextPart].operation].command
                ShardAccess(gateway.executor).count(forwarded: command, reply: output.unsent[start..<output.count])
            }
            nextPart = parts.upperBound
        }
        return true
    }

    private mutating func write(
        _ queued: QueuedTransaction,
        in plan: BatchPlan,
        to output: ReplyBuffer,
        _ gateway: Gateway,
        stream: (Int) -> LinkStream
    ) {
        if case .answered(let lane, let range) = plan.parts[nextPart].state {
            return queued.write(result: stream(lane).reply(at: range), to: output, ShardAccess(gateway.executor))
        }
        let result = ReplyBuffer(capacity: 256)
        result.version = output.version
        writeReply(of: nextPart..<nextPart + 1, in: plan, to: result, gateway, stream: stream)
        withExtendedLifetime(result) { queued.write(result: result.unsent, to: output, ShardAccess(gateway.executor)) }
    }

    @inline(__always)
    private static func discard(_ range: Range<Int>, of stream: LinkStream) {
        let end = range.upperBound - stream.discardedCount
        if end >= discardedByteCount { stream.discard(upTo: end) }
    }

    private mutating func writeReply(
        of parts: Range<Int>,
        in plan: BatchPlan,
        to output: ReplyBuffer,
        _ gateway: Gateway,
        stream: (Int) -> LinkStream
    ) {
        merger.begin()
        var (failure, size): (Int?, Int) = (nil, 0)
        for index in parts {
            switch plan.parts[index].state {
            case .answered(let lane, let range):
                merger.add(stream(lane).reply(at: range), keys: plan.keys[plan.parts[index].keys].lazy.map(\.number))
                size += range.count
            case .failed(let error): if failure == nil || errors[error]?.isUnknownOutcome == true { failure = error }
            case .ranAcrossShards(let number):
                let reply = crossShardReplies[number]
                if output.isEmpty { output.exchange(with: reply) } else { output.append(reply.unsent) }
                return reply.clear(keeping: Self.discardedByteCount)
            case .unsent, .sent: preconditionFailure("a part has no reply")
            }
        }
        if let failure, errors[failure] == nil { return output.nullArray() }
        guard let error = failure.flatMap({ errors[$0] }) ?? merger.firstError.map(GatewayError.init) else {
            output.reserve(size)
            return merger.write(for: plan.operations[plan.parts[parts.lowerBound].operation].command, to: output)
        }
        gateway.write(error, isPartial: plan.parts[parts.lowerBound].writes && merger.hasSuccess, to: output)
    }
}

extension BatchPlan.Part {
    fileprivate var isDone: Bool {
        switch state {
        case .unsent, .sent: false
        case .answered, .ranAcrossShards, .failed: true
        }
    }
}

extension LinkStream {
    /// - Parameter range: as in `BatchPlan.Part.State.answered`.
    func reply(at range: Range<Int>) -> Bytes { received[range.shifted(by: -discardedCount)] }
}

extension Range<Int> {
    func shifted(by distance: Int) -> Range<Int> { lowerBound + distance..<upperBound + distance }
}
