// The reasons why all commands of a worker must take the slow path (`executeWithObstacles`).

/// Keeps the bits of all features in one word, so that a command tests them at once.
///
/// Thread: the worker's.
struct WorkerObstacles {
    private(set) var all: Session.Obstacles = []
    /// Whether the batch of requests may contain a large one. Only then is each request measured.
    private(set) var isBatchLarge = false

    /// Replaces the obstacles that come from the conditions, and keeps the others.
    mutating func replace(_ former: Session.Obstacles, with new: Session.Obstacles, isStalled: Bool) {
        all.subtract(former.union(.besideScript))
        all.formUnion(new)
        if isStalled { all.insert(.besideScript) }
    }

    mutating func noteBatch(isLarge: Bool) { isBatchLarge = isLarge }
    /// Sets whether requests are measured or keys are sampled.
    mutating func setMeasured(_ isOn: Bool) { set(.measured, isOn) }
    mutating func setCountedBySlot(_ isOn: Bool) { set(.countedBySlot, isOn) }
    /// Sets whether commands that cause messages may have to wait.
    mutating func setCongested(_ isOn: Bool) { set(.congested, isOn) }

    private mutating func set(_ obstacle: Session.Obstacles, _ isOn: Bool) {
        if isOn { all.formUnion(obstacle) } else { all.subtract(obstacle) }
    }
}
