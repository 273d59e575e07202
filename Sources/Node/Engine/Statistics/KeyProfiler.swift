// Adds the time and the traffic of commands to their keys, from HOTKEYS START to HOTKEYS STOP.

public import ApusCluster
internal import ApusCommands
internal import ApusProtocol
internal import Synchronization

/// The options and the results of one measurement.
public struct KeyProfile: Sendable {
    public struct Options: Sendable {
        public var countsTime = false
        public var countsBytes = false
        /// The number of keys in a report.
        public var keyCount = 10
        /// Nil if only HOTKEYS STOP ends the measurement.
        public var milliseconds: Int64?
        /// One of so many commands is added to its keys.
        public var sampleRatio = 1
        /// Nil for all slots.
        public var slots: SlotSet?

        public init() {}
    }

    public struct Cost: Sendable {
        /// In ticks of the processor's counter.
        public var ticks: UInt64 = 0
        /// Of requests and replies together.
        public var byteCount: UInt64 = 0

        fileprivate mutating func add(_ other: Cost) {
            ticks &+= other.ticks
            byteCount &+= other.byteCount
        }
    }

    /// The readings of clocks at the start.
    public struct Start: Sendable {
        public let steadyMilliseconds: Int64
        public let unixMilliseconds: Int64
        /// The processor time of the process.
        public let seconds: (user: Double, system: Double)

        public init(steadyMilliseconds: Int64, unixMilliseconds: Int64, seconds: (user: Double, system: Double)) {
            self.steadyMilliseconds = steadyMilliseconds
            (self.unixMilliseconds, self.seconds) = (unixMilliseconds, seconds)
        }
    }

    /// Longer names are cut, so that clients cannot fill the memory with them.
    fileprivate static let longestName = 4096

    public let options: Options
    public let start: Start
    /// The costs of all commands with keys, of those in the chosen slots, and of the sample of these.
    public private(set) var all = Cost()
    public private(set) var selected = Cost()
    public private(set) var sampled = Cost()
    /// In steady milliseconds.
    fileprivate var end: Int64
    private var byTime = HeaviestKeys()
    private var byBytes = HeaviestKeys()

    fileprivate init(_ options: Options, _ start: Start) {
        (self.options, self.start) = (options, start)
        end = options.milliseconds.map { start.steadyMilliseconds + $0 } ?? .max
    }

    public func isActive(at now: Int64) -> Bool { now < end }
    public func milliseconds(at now: Int64) -> Int64 { min(now, end) - start.steadyMilliseconds }
    /// The keys with the most ticks, in descending order.
    public var keysByTime: [(key: [UInt8], weight: UInt64)] { byTime.first(options.keyCount) }
    public var keysByBytes: [(key: [UInt8], weight: UInt64)] { byBytes.first(options.keyCount) }

    /// Adds the cost of a command. Each of its keys gets an equal share.
    fileprivate mutating func add(_ cost: Cost, keys: [Bytes], slot: Int, isSampled: Bool) {
        all.add(cost)
        guard options.slots?.contains(slot) ?? true else { return }
        selected.add(cost)
        guard isSampled else { return }
        sampled.add(cost)
        for key in keys {
            let name = key[0..<min(key.count, Self.longestName)].array
            if options.countsTime { byTime.add(cost.ticks / UInt64(keys.count), to: name) }
            if options.countsBytes { byBytes.add(cost.byteCount / UInt64(keys.count), to: name) }
        }
    }
}

/// Keeps the node's profile. Times are steady milliseconds.
///
/// Thread: any.
public final class KeyProfiler: Sendable {
    fileprivate let state = Mutex<KeyProfile?>(nil)

    /// The running or the last profile.
    public var profile: KeyProfile? { state.withLock { $0 } }

    /// Nil if there is no profile.
    public func isActive(at now: Int64) -> Bool? { state.withLock { $0?.isActive(at: now) } }

    /// Deletes the profile. Returns false, and keeps it, if it is still running.
    public func reset(at now: Int64) -> Bool { replace(by: nil, at: now) }

    fileprivate func replace(by new: KeyProfile?, at now: Int64) -> Bool {
        state.withLock { profile in
            guard profile?.isActive(at: now) != true else { return false }
            profile = new
            return true
        }
    }
}

/// Charges the commands of a worker to their keys.
public struct KeyMeter {
    let executor: Executor

    /// Replaces the last profile by a new one. Returns false if one is still running.
    public func startKeyProfile(_ options: KeyProfile.Options, _ start: KeyProfile.Start) -> Bool {
        defer { publishProfiling() }
        return executor.core.keyProfiler.replace(by: KeyProfile(options, start), at: start.steadyMilliseconds)
    }

    /// Returns false if no profile is running.
    public func stopKeyProfile() -> Bool {
        defer { publishProfiling() }
        let now = executor.host.steadyMilliseconds
        return executor.core.keyProfiler.state.withLock { profile in
            guard profile?.isActive(at: now) == true else { return false }
            profile?.end = now
            return true
        }
    }

    /// Runs `body`, which performs `command`, and adds its cost to the running profile. The cost of a script goes to the
    /// keys that it declares.
    @inline(__always)
    func profilingKeys(of command: Command, _ arguments: Arguments, _ body: () -> Interruption?) -> Interruption? {
        let (mark, start) = (executor.reply.mark, executor.meter.lastReading)
        let interruption = body()
        guard executor.adopted.isProfilingKeys, !executor.isInScript else { return interruption }
        if case .postponed = interruption { return interruption }  // It has not run yet.
        addToProfile(
            command,
            arguments,
            ticks: executor.meter.lastReading.since(start),
            replyByteCount: executor.reply.mark &- mark
        )
        return interruption
    }

    @inline(never)
    private func addToProfile(_ command: Command, _ arguments: Arguments, ticks: UInt64, replyByteCount: Int) {
        guard !command.keys.contains(where: { $0.access.contains(.notKey) }) else { return }
        var keys: [Bytes] = []
        command.forEachKey(in: arguments) { keys.append(arguments[$0]) }
        guard !keys.isEmpty else { return }
        let slot = executor.placement.slot(of: keys[0], in: executor.call.database)
        let byteCount = arguments.requestByteCount + max(0, replyByteCount)
        let (cost, now) = (
            KeyProfile.Cost(ticks: ticks, byteCount: UInt64(byteCount)), executor.host.steadyMilliseconds
        )
        let isActive = executor.core.keyProfiler.state.withLock { profile in
            guard profile?.isActive(at: now) == true, let ratio = profile?.options.sampleRatio else { return false }
            profile?.add(cost, keys: keys, slot: slot, isSampled: executor.meter.drawSample(oneOf: ratio))
            return true
        }
        if !isActive { publishProfiling() }
    }

    /// Tells all workers whether a profile is running. The state is read under the lock of the conditions, so the last
    /// of several publications is right.
    private func publishProfiling() {
        let (profiler, now) = (executor.core.keyProfiler, executor.host.steadyMilliseconds)
        let isOn = executor.core.conditions.change { conditions in
            conditions.isProfilingKeys = profiler.isActive(at: now) == true
            return conditions.isProfilingKeys
        }
        executor.adopted.setProfilingKeys(isOn)
        executor.updateMeasuring()
    }
}
