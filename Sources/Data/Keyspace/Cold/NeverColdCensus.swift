// Counts the memory of the values that can never become cold. Commands keep no counts for this.
//
// A slow walk visits all keys, because a sample would miss the few values that are too large.

internal import ApusProtocol

/// Bytes of values without their keys, by the reason for which they stay hot.
public struct NeverColdBytes: Sendable {
    public fileprivate(set) var tooSmall = 0
    public fileprivate(set) var tooLarge = 0
    public fileprivate(set) var byType = 0

    public init() {}

    public var total: Int { tooSmall + tooLarge + byType }

    public mutating func add(_ other: NeverColdBytes) {
        tooSmall += other.tooSmall
        tooLarge += other.tooLarge
        byType += other.byType
    }

    fileprivate mutating func count(_ entry: Entry) {
        guard !entry.isCold, !entry.isLent else { return }
        let byteCount = entry.valueBytes
        if entry.box?.type.hasPlainForm == false {
            byType += byteCount
        } else if byteCount < Freezer.leastValueBytes || entry.isInteger {
            tooSmall += byteCount
        } else if entry.isTooLargeForCold {
            tooLarge += byteCount
        }
    }
}

struct NeverColdCensus {
    private struct Round {
        var bytes = NeverColdBytes()
        var keyCount = 0
        /// The partition's memory when the round began.
        var usedBytes = 0
    }

    private var last = Round()
    private var running: Round?
    private var position = (database: 0, slot: 0, cursor: UInt64(0))
    /// In Unix milliseconds.
    private var lastStepTime: Int64 = 0

    private static let keysPerStep = 1024
    private static let stepMilliseconds: Int64 = 50
    /// The pause between two rounds while the memory stays the same.
    private static let idleMilliseconds: Int64 = 600_000

    /// Small values are many, so the visited keys stand for the others.
    fileprivate func estimate(for keyspace: Keyspace) -> NeverColdBytes {
        var bytes = NeverColdBytes()
        let present = running ?? Round()
        guard case let visitedCount = last.keyCount + present.keyCount, visitedCount > 0,
            case let keyCount = keyspace.totalCount + keyspace.hiddenCount, keyCount > 0
        else { return bytes }
        let small = Double(last.bytes.tooSmall + present.bytes.tooSmall) * Double(keyCount) / Double(visitedCount)
        bytes.tooSmall = min(keyspace.usedBytes, Int(small))
        bytes.byType = min(keyspace.usedBytes - bytes.total, max(last.bytes.byType, present.bytes.byType))
        bytes.tooLarge = min(keyspace.usedBytes - bytes.total, max(last.bytes.tooLarge, present.bytes.tooLarge))
        return bytes
    }

    fileprivate mutating func step(in keyspace: Keyspace) {
        let isIdle = running == nil && keyspace.usedBytes == last.usedBytes
        guard abs(keyspace.now - lastStepTime) >= (isIdle ? Self.idleMilliseconds : Self.stepMilliseconds) else {
            return
        }
        lastStepTime = keyspace.now
        var round = running ?? Round(usedBytes: keyspace.usedBytes)
        var left = Self.keysPerStep
        while position.database < keyspace.databaseCount {
            guard left > 0 else { return running = round }
            left -= 1
            guard let slot = keyspace[position.database].slotWithKeys(from: position.slot, includingHidden: true) else {
                position = (position.database + 1, 0, 0)
                continue
            }
            let next = keyspace[position.database][slot].scan(from: slot == position.slot ? position.cursor : 0) {
                chain in
                chain.prefetchEntries(chain.occupied)
                chain.forEachPosition { place in
                    round.bytes.count(place.entry)
                    round.keyCount += 1
                    left -= 1
                    return true
                }
            }
            (position.slot, position.cursor) = (next == 0 ? slot + 1 : slot, next)
        }
        (last, running, position) = (round, nil, (0, 0, 0))
    }
}

extension Keyspace {
    /// An estimate, which follows the data within a round of `countNeverColdValues`.
    public var neverColdBytes: NeverColdBytes { neverColdCensus.estimate(for: self) }

    /// Visits the next keys, unless the last call was a moment ago.
    public func countNeverColdValues() { neverColdCensus.step(in: self) }
}
