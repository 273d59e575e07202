// The calls of a script that have not left yet, because it drops their results. Each shard gets its calls in order.
//
// The script's locks hide the order between shards. If such a call fails, the script has gone on although it had to stop.
// So the attempt ends, and the next attempt waits at that call.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol

/// Thread: the worker's, on the attempt's fiber.
struct DeferredCalls {
    private struct CallBatch {
        let node: NodeID
        var slot: Int?
        var call: TentativeCall
        /// The number of each command among the calls of the request; nil if its error does not end the attempt.
        var numbers: [Int?] = []
        /// The most commands to send at once. The window adapts to how many of the last commands the shard has run.
        var window = Int.max

        var nextCall: TentativeCall {
            var next = call
            if window < numbers.count { next.subtransaction.commands.removeSubrange(window...) }
            return next
        }
    }

    /// A shard runs so many commands in about two milliseconds.
    private static let commandLimit = 1024
    private static let byteLimit = 256 << 10
    /// A script may loop without end after a call that should have stopped it.
    private static let ageLimitMilliseconds: Int64 = 50

    private var batches: [CallBatch] = []
    private var byteCount = 0
    private var start: Int64 = 0

    var isEmpty: Bool { batches.isEmpty }
    var nodes: some Collection<NodeID> { batches.lazy.map(\.node) }

    func isDue(at now: Int64) -> Bool {
        !isEmpty && now - start >= Self.ageLimitMilliseconds || byteCount >= Self.byteLimit
            || batches.contains { $0.numbers.count >= Self.commandLimit }
    }

    /// Whether a call has the options that all commands of a step share.
    func accepts(_ call: ScriptCall) -> Bool {
        guard !isEmpty else { return true }
        let options = batches[0].call.options
        return batches[0].call.readers == call.readers && options.contains(.isInScript) == call.isInScript
            && options.contains(.usesRESP3) == (call.version == 3)
    }

    mutating func add(_ call: ScriptCall, number: Int?, for node: NodeID, slot: Int?, at now: Int64) {
        assert(accepts(call))
        if isEmpty { start = now }
        byteCount += call.statement.words.byteCount
        guard let index = batches.firstIndex(where: { $0.node == node }) else {
            return batches.append(CallBatch(node: node, slot: slot, call: TentativeCall(call), numbers: [number]))
        }
        batches[index].call.subtransaction.commands.append(ShardCommand(call.statement))
        batches[index].call.options.formUnion(call.needsMemory ? [.isBatch, .needsMemory] : .isBatch)
        batches[index].numbers.append(number)
        batches[index].slot = batches[index].slot ?? slot
    }

    /// Runs the calls, and waits for them.
    ///
    /// - Parameters:
    ///   - awaited: the node whose last call needs its reply, and the buffer for that.
    ///   - includesOthers: whether the calls of the other nodes leave, too.
    mutating func run(
        _ channel: StepChannel,
        awaiting awaited: (node: NodeID, output: ReplyBuffer)? = nil,
        includesOthers: Bool = true
    ) throws(AttemptFailure) {
        var due = batches.filter { includesOthers || $0.node == awaited?.node }
        batches.removeAll { includesOthers || $0.node == awaited?.node }
        for batch in due { for command in batch.call.subtransaction.commands { byteCount -= command.words.byteCount } }
        assert(byteCount >= 0 && (byteCount == 0 || !isEmpty))
        // A shard may run only the first commands of a batch.
        while !due.isEmpty {
            var failed: [Int] = []
            for (index, answer) in try channel.call(due.map { ($0.node, $0.slot, $0.nextCall) }).enumerated() {
                let output = due[index].node == awaited?.node ? awaited?.output : nil
                let count = Self.read(answer.replies, of: due[index].numbers, failed: &failed, last: output)
                guard count > 0 else { throw .unexpectedAnswer }
                due[index].window = 2 * count
                due[index].numbers.removeFirst(count)
                due[index].call.subtransaction.commands.removeFirst(count)
            }
            guard failed.isEmpty else { throw .failedCalls(failed) }
            due.removeAll(where: \.numbers.isEmpty)
        }
    }

    /// Returns the number of the commands that have run.
    private static func read(_ replies: [UInt8], of numbers: [Int?], failed: inout [Int], last: ReplyBuffer?) -> Int {
        guard !replies.isEmpty else { return 0 }
        var count = 0
        replies.withBytes {
            $0.forEachElement { reply in
                guard count < numbers.count else { return }
                if reply.isError, let number = numbers[count] { failed.append(number) }
                count += 1
                if count == numbers.count { last?.append(reply) }
            }
        }
        return count
    }
}

/// The calls that must not be deferred, because they have failed in earlier attempts.
struct AwaitedCalls {
    /// A script that catches errors could otherwise begin again for each of them.
    private static let attemptLimit = 3

    private var numbers: Set<Int> = []
    private var attemptCount = 0

    func contains(_ number: Int) -> Bool {
        attemptCount > 0 && (attemptCount >= Self.attemptLimit || numbers.contains(number))
    }

    mutating func add(failed: [Int]) {
        numbers.formUnion(failed)
        attemptCount += 1
    }
}
