// Finds the keys that clients use most often, for HOTKEYS.

internal import ApusCommands
public import ApusConfiguration
internal import ApusProtocol
internal import Synchronization

/// Counts a sample of the accesses in windows of time, and reports the last complete window. Times are Unix
/// milliseconds.
///
/// Thread: any.
/// - Source: the Space-Saving algorithm (Metwally, Agrawal, El Abbadi 2005). With *k* counters, it finds each key that
///   has more than 1/*k* of the samples.
public final class HotKeys: Sendable {
    public struct Report: Sendable {
        /// The hottest key comes first.
        public var keys: [(name: [UInt8], database: Int, perSecond: Int)] = []
        public var sampleCount = 0
        /// 0 if no window is complete.
        public var milliseconds = 0
    }

    private struct State {
        var settings = (capacity: 0, percent: 1, milliseconds: 1000)
        var start: Int64 = 0
        /// A new key inherits the count of the key that it replaces. So its count may be too high by `inherited`.
        var counters: [KeyName: (count: Int, inherited: Int)] = [:]
        var sampleCount = 0
        var report = Report()

        mutating func begin(at time: Int64) { (start, counters, sampleCount) = (time, [:], 0) }

        mutating func count(_ key: KeyName) {
            sampleCount += 1
            if counters[key] == nil, counters.count >= settings.capacity {
                guard let least = counters.min(by: { $0.value.count < $1.value.count }) else { return }
                counters[least.key] = nil
                counters[key] = (least.value.count, least.value.count)
            }
            counters[key, default: (0, 0)].count += 1
        }

        /// Completes the window if its time has passed.
        mutating func advance(to now: Int64) {
            let (length, percent) = (settings.milliseconds, settings.percent)
            let passed = Int(now - start) / length
            guard passed != 0, settings.capacity > 0 else { return }
            report = Report(milliseconds: length)
            if passed == 1 {
                let scale = 100_000 / Double(percent * length)
                for (key, counter) in counters {
                    let estimate = Double(counter.count) - Double(counter.inherited) / 2
                    report.keys.append((key.bytes, key.database, Int((estimate * scale).rounded())))
                }
                report.keys.sort { $0.perSecond > $1.perSecond }
                report.sampleCount = sampleCount
            }
            begin(at: start + Int64(passed * length))
        }
    }

    private let state = Mutex(State())

    /// Begins a new window if the settings have changed.
    public func adopt(_ configuration: Configuration, at now: Int64) {
        let capacity = configuration.hotKeyCount
        let settings = (capacity, configuration.hotKeySamplingPercent, configuration.hotKeyWindowSeconds * 1000)
        state.withLock { state in
            guard state.settings != settings else { return }
            state.advance(to: now)
            state.settings = settings
            state.begin(at: now)
            state.report.keys = Array(state.report.keys.prefix(capacity))
            if capacity == 0 { state.report = Report() }
        }
    }

    public func report(at now: Int64) -> Report {
        state.withLock { state in
            state.advance(to: now)
            return state.report
        }
    }

    public func reset(at now: Int64) {
        state.withLock { state in
            state.begin(at: now)
            state.report = Report()
        }
    }

    func count(_ key: KeyName, at now: Int64) {
        state.withLock { state in
            state.advance(to: now)
            state.count(key)
        }
    }

    func remove(where isGone: (KeyName) -> Bool) {
        state.withLock { state in
            state.counters = state.counters.filter { !isGone($0.key) }
            state.report.keys.removeAll { isGone(KeyName($0.name, in: $0.database)) }
        }
    }
}

extension KeyMeter {
    /// Counts some of the keys of a client's command that has run.
    func sampleKeys(of command: Command, _ arguments: Arguments, _ session: Session) {
        if executor.adopted.isSamplingKeys, command.accessesKeys {
            command.forEachKey(in: arguments) { index in
                let name = arguments[index][0..<min(arguments[index].count, KeySampler.nameByteLimit)].array
                executor.core.keySampler.count(
                    KeyName(name, in: session.database),
                    executor.core.conditions,
                    at: executor.host.steadyMilliseconds
                )
            }
        }
        guard executor.settings.hotKeyPercent > 0, !executor.isReplaying else { return }
        command.forEachKey(in: arguments) { index in
            guard executor.meter.drawSample(percent: executor.settings.hotKeyPercent), command.accessesKeys else {
                return
            }
            executor.core.hotKeys.count(
                KeyName(arguments[index].array, in: session.database),
                at: executor.host.steadyMilliseconds
            )
        }
    }
}

extension Command {
    /// Whether HOTKEYS counts the command's keys. False for OBJECT, WATCH and server commands, and if the keys are
    /// channels or cursors. The commands of a script are counted in its place.
    fileprivate var accessesKeys: Bool {
        group != .server && group != .scripting && group != .transactions && !traits.contains(.inspectsKeys)
            && !keys.contains { $0.access.contains(.notKey) }
    }
}
