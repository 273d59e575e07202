// Reads that go to several shards at once, and yet are atomic and in order.
//
// If none of their keys has changed since they were sent, all their values were true at that moment. An owner tells
// the age of each young key, and the entry node compares it with the time that has passed. Both are durations, so no
// clocks must agree.

internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol

/// The youngest key of a read, if it is below `KeyAges.horizonMicroseconds`.
struct KeyAge: Equatable {
    let slot: Int
    let microseconds: UInt32

    var encoded: [UInt8] {
        var writer = WireWriter(capacity: 8)
        writer.number(slot)
        writer.number(Int(microseconds))
        return writer.bytes
    }
}

extension KeyAge {
    init?(_ payload: Bytes) {
        var reader = WireReader(payload)
        guard let slot = try? reader.number(below: slotCount), let age = try? reader.number(below: 1 << 32) else {
            return nil
        }
        self.init(slot: slot, microseconds: UInt32(age))
    }
}

struct ReadRound {
    /// The places of its parts in the plan.
    let parts: Range<Int>
    /// The replies before this part count.
    private(set) var acceptedEnd: Int
    /// Whether the later ones never will.
    private(set) var isSpoiled = false
    private let start: (nanoseconds: Int64, bootMilliseconds: Int64)

    /// The parts must leave after this call.
    init(_ parts: Range<Int>, _ clock: any ExecutorHost) {
        self.parts = parts
        acceptedEnd = parts.lowerBound
        start = (clock.monotonicNanoseconds, clock.bootMilliseconds)
    }

    /// Accepts the commands whose replies have arrived, up to the first that may have seen a later change.
    ///
    /// - Parameter stream: returns that of a lane.
    mutating func judge(_ plan: BatchPlan, _ clock: any ExecutorHost, stream: (Int) -> LinkStream) {
        let needed = neededAge(clock)
        while !isSpoiled, acceptedEnd < parts.upperBound {
            let command = plan.partsOfCommand(from: acceptedEnd)
            var isYoung = needed >= KeyAges.horizonMicroseconds
            var isRefused = false
            for index in command {
                guard case .answered(let lane, let range) = plan.parts[index].state else { return }
                let stream = stream(lane)
                isYoung =
                    isYoung || !stream.ages.isEmpty && plan.part(index) { stream.ages[$0] ?? .max <= needed }
                if isYoung, stream.reply(at: range).errorKind?.isRefusal == true { isRefused = true }
            }
            // A refusal shows no data, and may have waited for `gateway-timeout`.
            if isRefused { isYoung = false }
            // A command of one shard is atomic by itself. It has run after those before it, but the next ones may not
            // have run after it.
            if !isYoung || command.count == 1 { acceptedEnd = command.upperBound }
            isSpoiled = isYoung
        }
    }

    /// Whether another round would be a waste, because it would take as long.
    func isSlow(_ clock: any ExecutorHost) -> Bool { neededAge(clock) > KeyAges.horizonMicroseconds / 20 }

    /// The margin covers the resolution of the clocks, and their rates: a time service may slew each by a twelfth.
    private func neededAge(_ clock: any ExecutorHost) -> Int64 {
        // Only the coarse clock counts the time for which the machine was suspended.
        let coarse = (clock.bootMilliseconds - start.bootMilliseconds - 1) * 1000
        let elapsed = max((clock.monotonicNanoseconds - start.nanoseconds) / 1000, coarse)
        return elapsed + elapsed / 4 + 3
    }
}

/// Chooses how many reads of a client share a round. After a young key, the rest of a round is read again.
struct ReadWindow {
    private static let greatestCount = 128
    private(set) var commandCount = Self.greatestCount

    mutating func noteRound(acceptedCount: Int, isComplete: Bool) {
        commandCount =
            isComplete
            ? min(Self.greatestCount, commandCount + 1 + acceptedCount / 2) : max(2, (commandCount + acceptedCount) / 3)
    }
}

extension Command {
    /// Whether a call only reads the keys that it names, so that it may be part of a `ReadRound`.
    var isPlainRead: Bool {
        guard case .keys = scope else { return false }
        return flags.contains(.readonly) && flags.isDisjoint(with: [.mayReplicate, .blocking, .runsScript])
    }
}
