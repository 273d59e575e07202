// Decides when a worker defragments, and how much of its time it uses. It uses more time when more memory is lost to
// fragmentation.
//
// The rules are those of Redis's active-defrag directives. The work is done in short slices, so that clients are served
// between them.

internal import ApusConfiguration

/// The values of the directives.
struct DefragmentationPolicy: Equatable {
    var isOn = false
    /// The number of lost bytes of one worker below which it does not defragment.
    var ignoredBytes = 0
    /// Lost bytes in percent of used ones. Defragmentation starts at the lower bound, and uses the most time from the
    /// upper bound on.
    var thresholds = 10...100
    /// The least and the most time, in percent of the worker's time.
    var efforts = 1...25
    var sliceNanoseconds: Int64 = 500_000

    /// Returns the share of its time that a worker with `unused` lost and `used` used bytes spends, in percent; 0 for
    /// none.
    func effort(unused: Int, used: Int) -> Int {
        let percent = Int((Double(unused) * 100 / Double(max(1, used))).rounded(.down))
        guard isOn, unused >= ignoredBytes, percent >= thresholds.lowerBound else { return 0 }
        let (above, width) = (percent - thresholds.lowerBound, thresholds.upperBound - thresholds.lowerBound)
        guard above < width else { return efforts.upperBound }
        return efforts.lowerBound + (efforts.upperBound - efforts.lowerBound) * above / width
    }
}

extension DefragmentationPolicy {
    init(_ configuration: borrowing Configuration, workerCount: Int) {
        isOn = configuration.isActiveDefragmentationOn
        ignoredBytes = configuration.defragmentationIgnoreBytes / workerCount
        let (lower, least) = (configuration.defragmentationThresholdLower, configuration.defragmentationCycleMin)
        // An upper bound below the lower one is raised to the lower one.
        thresholds = lower...max(lower, configuration.defragmentationThresholdUpper)
        efforts = least...max(least, configuration.defragmentationCycleMax)
        sliceNanoseconds = Int64(configuration.defragmentationCycleMicroseconds) * 1000
        // A value that becomes cold leaves a hole, and only defragmentation returns that memory to the kernel.
        guard configuration.cold.isOn, !isOn else { return }
        (isOn, ignoredBytes, thresholds, efforts) = (true, (2 << 20) / workerCount, 6...15, 5...25)
    }
}

/// The passes of one worker, and the time that they may use. Times are monotonic nanoseconds.
package struct Defragmenter {
    var policy: DefragmentationPolicy {
        // A new setting takes effect at once.
        didSet { if policy != oldValue { (rest, restsUntil) = (Self.leastRest, 0) } }
    }
    /// The time of the current pass in percent of the worker's time; 0 if there is none.
    private(set) var effort = 0
    /// The `effort` of the last pass that has ended.
    private var latestEffort = 0
    /// When the latest pass began.
    private var began: Int64 = 0
    /// The duration of the earlier passes since the statistics were reset.
    private var formerNanoseconds: Int64 = 0
    /// The memory that was lost when the pass began.
    private var unusedAtBegin = 0
    /// The time that is available for slices, and when it was last updated.
    private var credit: Int64 = 0
    private var credited: Int64 = 0
    /// When the next pass may begin, and the length of the pause before it.
    private var restsUntil: Int64 = 0
    private var rest = Self.leastRest

    private static let leastRest: Int64 = 1_000_000_000
    private static let longestRest = 64 * leastRest
    /// The time that can be saved up is limited to this number of slices.
    private static let mostSlices: Int64 = 8

    init(_ policy: DefragmentationPolicy = DefragmentationPolicy()) { self.policy = policy }

    // MARK: Passes

    /// Checks the lost memory, about once a second. Returns whether a new pass begins. A running pass can only become
    /// faster.
    mutating func decide(unused: Int, used: Int, at now: Int64) -> Bool {
        let wanted = policy.effort(unused: unused, used: used)
        guard effort == 0 else {
            effort = max(effort, wanted)
            return false
        }
        guard wanted > 0, now >= restsUntil else { return false }
        (effort, began, unusedAtBegin) = (wanted, now, unused)
        (credit, credited) = (policy.sliceNanoseconds, now)
        return true
    }

    /// Ends the pass. After a pass that freed little, the pause is longer, because the blocks that it could not move
    /// may still be there.
    mutating func passEnded(unused: Int, at now: Int64) {
        let hasFreedLittle = policy.isOn && unused > unusedAtBegin / 4 * 3
        rest = hasFreedLittle ? min(2 * rest, Self.longestRest) : Self.leastRest
        restsUntil = now + rest
        formerNanoseconds += now - began
        (latestEffort, effort) = (effort, 0)
    }

    // MARK: Slices

    /// Whether a slice may begin.
    mutating func maySpend(at now: Int64) -> Bool {
        let most = Self.mostSlices * policy.sliceNanoseconds
        credit = min(credit + (now - credited) * Int64(effort) / 100, most)
        credited = now
        return credit >= policy.sliceNanoseconds
    }

    mutating func noteSpent(_ nanoseconds: Int64) { credit -= nanoseconds }

    /// The time until the next slice.
    var pause: Int64 { max(0, (policy.sliceNanoseconds - credit) * 100 / Int64(max(1, effort))) }

    // MARK: Statistics

    /// The share of the worker's time that the current pass uses, in percent; 0 if there is none, or if defragmentation
    /// was switched off. A pass that was shorter than a second is reported for a second, so that a client that polls
    /// can see it.
    package func effortShown(at now: Int64) -> Int {
        guard policy.isOn else { return 0 }
        if effort > 0 { return effort }
        return now - began < Self.leastRest ? latestEffort : 0
    }

    /// The duration of the current pass; 0 if there is none.
    package func currentNanoseconds(at now: Int64) -> Int64 { effort == 0 ? 0 : now - began }

    /// The duration of the passes since the statistics were reset.
    package func totalNanoseconds(at now: Int64) -> Int64 { formerNanoseconds + currentNanoseconds(at: now) }

    package mutating func resetStatistics(at now: Int64) {
        formerNanoseconds = 0
        if effort > 0 { began = now }
    }
}
