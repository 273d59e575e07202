// Applies the configuration to a keyspace.

public import ApusConfiguration
public import ApusKeyspace

extension Keyspace {
    /// Adopts a configuration. The partition must be locked.
    public func apply(_ configuration: Configuration) {
        accessRecord = AccessRecord(configuration)
        evictionPolicy = EvictionPolicy(configuration)
        protectedDatabases = configuration.protectedDatabases
        lazyFreeing = LazyFreeing(configuration)
        let aloneByteCount = limits.listAloneByteCount
        limits = ValueLimits(configuration)
        limits.listAloneByteCount = aloneByteCount
        if !configuration.isActiveDefragmentationOn, !configuration.cold.isOn { cancelDefragmentation() }
    }
}

extension AccessRecord {
    fileprivate init(_ configuration: Configuration) {
        let policy = configuration.maxMemoryPolicy
        if policy.countsUses {
            self = .frequency(logFactor: configuration.lfuLogFactor, decayMinutes: configuration.lfuDecayMinutes)
        } else {
            self = policy.storesChangeTime ? .clockOfChanges : .clock
        }
    }
}

extension LazyFreeing {
    fileprivate init(_ configuration: Configuration) {
        self = []
        if configuration.freesDeletedLazily { insert(.deletion) }
        if configuration.freesFlushedLazily { insert(.flush) }
        if configuration.freesReplacedLazily { insert(.replacement) }
        if configuration.freesExpiredLazily { insert(.expiry) }
        if configuration.freesEvictedLazily { insert(.eviction) }
    }
}

extension ValueLimits {
    fileprivate init(_ configuration: Configuration) {
        self.init()
        hashListpackCount = configuration.hashMaxListpackEntries
        hashListpackByteCount = configuration.hashMaxListpackValue
        setIntegerCount = configuration.setMaxIntsetEntries
        setListpackCount = configuration.setMaxListpackEntries
        setListpackByteCount = configuration.setMaxListpackValue
        sortedSetListpackCount = configuration.zsetMaxListpackEntries
        sortedSetListpackByteCount = configuration.zsetMaxListpackValue
        listNodeSize = configuration.listMaxListpackSize
        listCompressDepth = configuration.listCompressDepth
        streamNodeByteCount = configuration.streamNodeMaxBytes
        streamNodeCount = configuration.streamNodeMaxEntries
        streamMessages = MessageLimits(
            seconds: configuration.streamIdmpDurationSeconds,
            count: configuration.streamIdmpMaxSize
        )
        sparseHyperLogLogByteCount = configuration.hllSparseMaxBytes
    }
}

extension EvictionPolicy {
    /// The policy of `maxmemory`, `maxmemory-policy` and `maxmemory-samples`; nil if no key is evicted.
    fileprivate init?(_ configuration: Configuration) {
        let hasLimit = configuration.maxMemory > 0 || !configuration.databaseLimits.isEmpty
        guard hasLimit, !configuration.isImportModeOn else { return nil }
        let (order, isVolatileOnly): (Order, Bool)
        switch configuration.maxMemoryPolicy {
        case .noEviction: return nil
        case .allKeysLRU, .allKeysLRM: (order, isVolatileOnly) = (.idleTime, false)
        case .allKeysLFU: (order, isVolatileOnly) = (.frequency, false)
        case .allKeysRandom: (order, isVolatileOnly) = (.random, false)
        case .volatileLRU, .volatileLRM: (order, isVolatileOnly) = (.idleTime, true)
        case .volatileLFU: (order, isVolatileOnly) = (.frequency, true)
        case .volatileRandom: (order, isVolatileOnly) = (.random, true)
        case .volatileTTL: (order, isVolatileOnly) = (.timeToLive, true)
        }
        self.init(order: order, isVolatileOnly: isVolatileOnly, sampleCount: configuration.maxMemorySamples)
    }
}
