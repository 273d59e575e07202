// The access bits of an entry, for OBJECT and for eviction: the time of the last access or change, or the access
// frequency.

internal import ApusProtocol

/// The meaning of an entry's 24 access bits.
public enum AccessRecord: Equatable, Sendable {
    /// The access clock at the last access. It shows which keys were idle for the longest time.
    case clock
    /// The access clock at the last change, which `noteChange` records. Other accesses are not recorded.
    case clockOfChanges
    /// A logarithmic counter of accesses, which shows the least frequently used keys. `logFactor` slows the growth of
    /// the counter. The counter is decremented every `decayMinutes`, or never if `decayMinutes` is 0.
    case frequency(logFactor: Int, decayMinutes: Int)
}

extension Keyspace {
    @inline(__always)
    func touch(_ entry: Entry) {
        if recordsClock { noteClock(in: entry) } else { touchFrequency(entry) }
    }

    /// Records the time at which `key` was changed, if `accessRecord` is `.clockOfChanges` and the key exists.
    public func noteChange(of key: Key, in database: Int) {
        guard accessRecord == .clockOfChanges, let entry = lookUpKey(key, in: database) else { return }
        noteClock(in: entry)
    }

    @inline(__always)
    func noteClock(in entry: Entry) {
        // Written at most once per second, so that most reads leave the entry's cache line unchanged.
        if entry.access != clock { entry.access = clock }
    }

    /// The access bits of a new entry.
    var firstAccess: UInt64 {
        guard case .frequency = accessRecord else { return clock }
        return minutes << 8 | Keyspace.firstFrequency
    }

    /// Whether the access frequency is recorded and not the access time.
    public var recordsFrequency: Bool { if case .frequency = accessRecord { true } else { false } }

    /// The number of seconds since the last access or change. 0 if frequencies are recorded.
    public func idleSeconds(_ entry: Entry) -> Int {
        guard !recordsFrequency else { return 0 }
        return Int((clock &- entry.access) & 0xFF_FFFF)
    }

    /// The access counter, 0 … 255, with its decay until now. 0 if times are recorded.
    public func frequency(_ entry: Entry) -> Int {
        guard case .frequency(_, let decayMinutes) = accessRecord else { return 0 }
        return Int(decayedFrequency(entry, decayMinutes: decayMinutes))
    }

    /// Sets the number of seconds since the last access. Does nothing if frequencies are recorded.
    public func setIdleSeconds(_ seconds: Int, of entry: Entry) {
        guard !recordsFrequency else { return }
        entry.access = (clock &- UInt64(truncatingIfNeeded: seconds)) & 0xFF_FFFF
    }

    /// Sets the access counter. Does nothing if times are recorded.
    public func setFrequency(_ frequency: UInt8, of entry: Entry) {
        guard recordsFrequency else { return }
        entry.access = minutes << 8 | UInt64(frequency)
    }

    /// The number of bytes that a key uses: its entry, its value, and its share of a bucket. A cold value
    /// counts as if it were hot.
    public func memoryUsage(of entry: Entry) -> Int {
        entry.usedBytes + (entry.cold.map { $0.plainBytes - entry.valueBytes } ?? 0) + Bucket.byteCount / Bucket.width
    }
}

// MARK: - Frequency

extension Keyspace {
    /// The counter of a new key. With a counter of 0, new keys would be the first to be evicted.
    private static let firstFrequency: UInt64 = 5

    /// The clock of the decay: minutes modulo 2¹⁶.
    private var minutes: UInt64 { UInt64(truncatingIfNeeded: now / 60_000) & 0xFFFF }

    /// Counts an access with a probability that falls as the counter rises. So 8 bits can distinguish a million
    /// accesses from ten.
    ///
    /// - Source: Redis's documentation of the LFU policies.
    @inline(never)
    private func touchFrequency(_ entry: Entry) {
        guard case .frequency(let logFactor, let decayMinutes) = accessRecord else { return }
        var counter = decayedFrequency(entry, decayMinutes: decayMinutes)
        if counter < 255 {
            let above = counter > Keyspace.firstFrequency ? counter - Keyspace.firstFrequency : 0
            let odds = above * UInt64(max(0, logFactor)) + 1
            if random.next() % odds == 0 { counter += 1 }
        }
        entry.access = minutes << 8 | counter
    }

    /// How often the clock of the decay has advanced since the last access.
    func idleMinutes(_ entry: Entry) -> Int { Int((minutes &- entry.access >> 8) & 0xFFFF) }

    private func decayedFrequency(_ entry: Entry, decayMinutes: Int) -> UInt64 {
        let counter = entry.access & 0xFF
        guard decayMinutes > 0 else { return counter }
        let lost = UInt64(idleMinutes(entry) / decayMinutes)
        return counter > lost ? counter - lost : 0
    }
}
