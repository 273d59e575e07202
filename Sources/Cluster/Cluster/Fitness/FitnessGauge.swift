// Judges the fitness of this node by the last ten seconds. A single delay of a few seconds is no sickness.

/// The measurements of one tick.
public struct VitalSigns: Sendable {
    /// The age of the oldest open wait for a disk.
    public var diskWait = Duration.zero
    /// The age of the oldest wait for the append-only file, if replies wait for it (`appendfsync always`).
    public var replyWait = Duration.zero
    public var hasDiskError = false
    /// Whether a primary would refuse writes because of that error.
    public var refusesWrites = false
    /// For how long the process has not run since the last tick.
    public var pause = Duration.zero

    public init() {}
}

struct FitnessGauge: Sendable {
    /// The periods of delay during the last `window`, oldest first.
    private struct Delays: Sendable {
        private(set) var periods: [(start: Instant, end: Instant)] = []

        var total: Duration { periods.reduce(.zero) { $0 + ($1.end - $1.start) } }

        mutating func add(_ delay: Duration, endingAt now: Instant) {
            periods.removeAll { $0.end <= now - window }
            if let first = periods.first { periods[0].start = max(first.start, now - window) }
            if delay > .zero { periods.append((max(now - delay, periods.last?.end ?? now - window), now)) }
        }
    }

    private static let window = Duration.seconds(10)
    /// So much delay within the window makes a node sick.
    private static let sickDelay = Duration.seconds(4)
    /// With so much delay, a node stays sick, and a healthy one is no successor.
    private static let notableDelay = Duration.seconds(1)
    /// Shorter waits and pauses are normal on a busy machine.
    private static let normalDiskWait = Duration.milliseconds(500)
    private static let normalReplyWait = Duration.milliseconds(200)
    private static let normalPause = Duration.milliseconds(150)

    private var diskDelays = Delays()
    private var pauses = Delays()
    private(set) var fitness: Fitness = []
    private var sickSince: Instant?
    /// Whether the node has been sick for long enough, and the last measurements show that the cause remains.
    private(set) var needsRelief = false

    /// Must be called at every tick.
    mutating func add(_ signs: VitalSigns, at now: Instant) {
        let isPaused = signs.pause >= Self.normalPause
        // A pause of the process also lengthens its waits for the disk.
        let holdsReplies = signs.replyWait >= Self.normalReplyWait
        let isWaiting = (signs.diskWait >= Self.normalDiskWait || holdsReplies) && !isPaused
        diskDelays.add(
            !isWaiting ? .zero : holdsReplies ? min(signs.replyWait, Self.normalDiskWait) : ClusterState.tickInterval,
            endingAt: now
        )
        pauses.add(isPaused ? signs.pause : .zero, endingAt: now)

        func limit(for symptom: Fitness) -> Duration { fitness.contains(symptom) ? Self.notableDelay : Self.sickDelay }
        let isRepeated = pauses.periods.count > 1 || fitness.contains(.processStalls)
        let claims: [(Fitness, Bool)] = [
            (.refusesWrites, signs.refusesWrites),
            (.diskErrors, signs.hasDiskError),
            (.diskStalls, diskDelays.total >= limit(for: .diskStalls)),
            (.processStalls, pauses.total >= limit(for: .processStalls) && isRepeated),
            (.delays, max(diskDelays.total, pauses.total) >= Self.notableDelay),
        ]
        fitness = claims.reduce(into: []) { if $1.1 { $0.insert($1.0) } }

        sickSince = fitness.isSick ? sickSince ?? now : nil
        let patience: Duration = signs.refusesWrites ? .milliseconds(500) : .seconds(3)
        let remains =
            signs.refusesWrites || signs.hasDiskError || isWaiting && fitness.contains(.diskStalls)
            || isPaused && fitness.contains(.processStalls)
        needsRelief = remains && sickSince.map { now - $0 >= patience } ?? false
    }
}
