// A node's store of cold values: its packer, its tier if it has one, and their figures.

package import ApusConfiguration
package import ApusKeyspace
package import ApusProtocol
package import ApusSystem
internal import Synchronization

/// Thread: any.
package final class ColdStorage: ColdStore {
    package typealias Runner = @Sendable (_ work: @escaping @Sendable () -> Void) -> Void

    private let packer: Packer
    private let tier: Tier?
    private let file: TierFile?
    private let compresses = Atomic(false)
    private let freezesAtOnce = Atomic(false)
    private let wasOn = Atomic(false)

    /// A node that has packed little is given the benefit of the doubt. A move ends cleanly if its keys do not fit.
    private static let unknownRatio = 8.0

    /// The owner of a simulated disk calls `fetchNext`, `work` and `tick` instead of `start`.
    package init(
        disk: (any TierDisk)?,
        warn: @escaping @Sendable (String) -> Void,
        endNode: @escaping @Sendable (_ failure: String) -> Void,
        runInBackground: @escaping Runner
    ) {
        packer = Packer(runInBackground: runInBackground)
        tier = disk.map { Tier(Drive($0, warn: warn, endNode: endNode)) }
        file = disk as? TierFile
    }

    package convenience init(_ configuration: Configuration, _ lifecycle: Lifecycle, _ log: Log) throws(StartFailure) {
        var file: TierFile?
        let folder = configuration.cold.tierFolder
        let path = folder.hasPrefix("/") ? folder : "\(configuration.directory)/\(folder)"
        do { if !folder.isEmpty { file = try TierFile(in: path, waits: lifecycle.diskWaits) } } catch {
            throw StartFailure("The tier-dir cannot be used: \(error)")
        }
        if file?.isDirect == false { log.notice("The tier-dir has no direct I/O, so it also uses the page cache") }
        self.init(
            disk: file,
            warn: { log.warning($0) },
            endNode: { failure in
                if !lifecycle.hasEnded { log.warning(failure) }
                lifecycle.end(failure: failure)
            },
            runInBackground: { work in if !lifecycle.start("dictionary", work) { work() } }
        )
    }

    /// Whether the node may have cold values. It stays true after the compression was switched off.
    package var isInUse: Bool { wasOn.load(ordering: .relaxed) }

    package func adopt(_ settings: ColdSettings, memoryLimit: Int) {
        compresses.store(settings.compresses, ordering: .relaxed)
        freezesAtOnce.store(settings.freezesAtOnce, ordering: .relaxed)
        if settings.compresses || hasTier { wasOn.store(true, ordering: .relaxed) }
        tier?.drive.settings = settings
        let memory = memoryLimit > 0 ? memoryLimit : .max
        packer.setMemoryLimit(memory)
        tier?.setByteLimit(
            settings.tierByteLimit > 0 ? settings.tierByteLimit : 10 * min(memoryLimit, 1 << 46),
            memoryLimit: memory
        )
    }

    // MARK: Threads

    package func start(_ lifecycle: Lifecycle) throws(StartFailure) {
        guard let tier else { return }
        let hasWriter = lifecycle.start("tier-writer", interrupt: tier.alarm.ring) {
            var nextTick: Int64 = 0
            while !lifecycle.hasEnded {
                let period: Int32 = tier.drive.settings.freezesAtOnce ? 20 : 1000
                if Clock.steadyMilliseconds() >= nextTick {
                    tier.tick()
                    nextTick = Clock.steadyMilliseconds() + Int64(period)
                }
                if !tier.work() { tier.alarm.wait(milliseconds: period) }
            }
        }
        guard hasWriter, tier.drive.startReaders(lifecycle) else { throw StartFailure(lackingThread: "tier") }
    }

    /// Called at a shutdown, or at the start of a scratch node. After a crash, the next node that starts in the folder removes the file.
    package func removeFile() { file?.unlink() }

    package func fetchNext() -> Bool { tier?.drive.fetchNext() ?? false }
    package func work() -> Bool { tier?.work() ?? false }
    package func tick() { tier?.tick() }

    // MARK: Values

    package var packs: Bool { compresses.load(ordering: .relaxed) }
    package var hasTier: Bool { tier != nil }
    package var hasRoomOnDisk: Bool { tier?.hasRoom ?? false }
    package var hasRoomForCopy: Bool { tier?.isHalfEmpty ?? true }
    package var usesSlack: Bool {
        get { tier?.usesSlack.load(ordering: .relaxed) ?? false }
        set { tier?.usesSlack.store(newValue, ordering: .relaxed) }
    }
    package func waitForWrites() -> Bool { tier?.waitForWrites() ?? false }
    package var overheadBytes: Int { tiered.valueCount * Segment.bytesPerRecord }

    package func pack(_ plain: Bytes) -> Freezing {
        packer.pack(plain, isForced: freezesAtOnce.load(ordering: .relaxed))
    }
    package func moveToDisk(_ plain: Bytes) -> Freezing { tier?.append(plain, packedWith: nil) ?? .refused }
    package func moveToDisk(packed value: ColdValue) -> Freezing {
        tier?.append(value.body, packedWith: value.holder) ?? .refused
    }

    package func room(withMemoryLimit limit: Int) -> Int {
        let space = Double(limit) + Double(tier?.fullBytes ?? 0)
        let capacity = Int(min(0x1p60, space * (packs ? packer.ratio ?? Self.unknownRatio : 1)))
        return max(0, capacity - min(limit, capacity) - savedBytes)
    }

    // MARK: Figures

    package var packed: ColdTally { packer.tally }
    package var tiered: ColdTally { tier?.drive.tally ?? ColdTally() }
    /// The further memory that the node would need if all values were hot.
    package var savedBytes: Int {
        max(0, packed.plainBytes - packed.residentBytes + tiered.plainBytes - tiered.residentBytes)
    }
    /// The memory of samples, and of bytes on their way to or from the disk. It has its own budget, and evicts no key.
    package var bufferBytes: Int { packer.sampleBytes + (tier?.bufferBytes ?? 0) }
    /// The training of a dictionary takes more memory for a moment.
    package var isTraining: Bool { packer.isTraining }
    package var dictionaryCount: Int { packer.dictionaryCount }
    package var tierBytes: Int { tier?.drive.pages.usedBytes ?? 0 }
    package var tierByteLimit: Int { tier?.byteLimit ?? 0 }
    package var tierFailure: String? { tier?.failure }
    package var counters: TierCounters { tier?.drive.counters ?? TierCounters() }

    package func resetStatistics() { tier?.drive.count { $0 = TierCounters() } }
}
