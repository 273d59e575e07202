// The facts about the data of a backup or a source that decide whether a cluster can take them.

internal import ApusCluster
internal import ApusFeatures
internal import ApusKeyspace
internal import ApusLink
internal import ApusPersistence
internal import ApusProtocol
internal import ApusSystem

struct SourceInventory: Sendable {
    static let omissionHeading = "Left out:"

    /// The memory of each slot's keys on a node of Apus. All slots here are those of the target.
    private(set) var slotBytes = [Int](repeating: 0, count: slotCount)
    private(set) var slotKeyCounts = [Int](repeating: 0, count: slotCount)
    /// The same as `slotBytes` for each database, by slot.
    private(set) var databaseBytes: [Int: [Int: Int]] = [:]
    private(set) var cold = ColdInventory()
    private(set) var expiredCount = 0
    /// Whether a key has no expiry.
    private(set) var hasPermanentKey = false
    private(set) var hasBlessedKey = false
    private(set) var databases: Set<Int> = []
    private(set) var libraries: Set<[UInt8]> = []
    private(set) var definitions = Definitions()
    private(set) var rules = CompactionRules()
    /// The first names of what is left out, and the number of all.
    private var omissions = (names: [String](), count: 0)
    /// The number of values that the cluster could not try, and one of its errors.
    private var untried = (count: 0, reason: "")
    /// The slots of which several sources have keys.
    private(set) var sharedSlots = SlotSet()
    /// The smallest payload of each type, by the number of the type in the file.
    private(set) var specimens: [UInt64: [UInt8]] = [:]
    private(set) var largestPayloadByteCount = 0
    /// One key of each slot.
    private(set) var samples: [Int: Key] = [:]

    var byteCount: Int { slotBytes.reduce(0, +) }
    var keyCount: Int { slotKeyCounts.reduce(0, +) }

    /// Sentences about all that will not be in the cluster as it is in the source.
    func remarks(under placement: Placement) -> [String] {
        var remarks: [String] = []
        if !omissions.names.isEmpty {
            remarks.append(
                "\(Self.omissionHeading) \(listed(omissions.names, separator: "; ", total: omissions.count))."
            )
        }
        if untried.count > 0 {
            remarks.append(
                "The cluster could not try \(counted(untried.count, "value")), and may refuse one after its keys are deleted: \(untried.reason)"
            )
        }
        return remarks + rules.remarks(under: placement)
            + Dictionary(grouping: libraries, by: heading(ofLibrary:)).filter { $0.value.count > 1 }.keys.sorted().map {
                "The sources have different versions of the function library \"\($0)\". The cluster gets any one of them."
            }
    }

    func byteCount(of slots: SlotSet) -> Int { slots.reduce(0) { $0 + slotBytes[$1] } }

    /// The memory that a primary needs for the keys of its slots. Redis and Valkey need more for each key.
    func byteCount(on owner: Survey.Node) -> Int {
        let bytes = byteCount(of: owner.line.slots)
        guard owner.info["apus_version"].isEmpty else { return bytes }
        return bytes + bytes / 5 + 40 * owner.line.slots.reduce(0) { $0 + slotKeyCounts[$1] }
    }

    /// Reads all keys and decodes their values.
    ///
    /// - Parameter cluster: the target, which must let its user write these keys. If the copy deletes keys, the
    ///   target must also decode the values.
    init(of sources: [some SnapshotSource], for cluster: CopyTarget, _ tally: ProgressCounter) throws {
        try self.init(of: sources, tally) {
            Taker(
                rights: cluster.rights,
                placement: cluster.survey.placement,
                hasColdValues: cluster.survey.owners.contains(where: \.info.hasColdValues),
                trial: cluster.deletesKeys ? try ValueTrial(on: cluster) : nil
            )
        }
    }

    /// Measures the keys for a cluster that cannot be asked yet.
    init(of sources: [some SnapshotSource], under placement: Placement, hasColdValues: Bool, _ tally: ProgressCounter)
        throws
    {
        try self.init(of: sources, tally) { Taker(rights: nil, placement: placement, hasColdValues: hasColdValues) }
    }

    private init(
        of sources: [some SnapshotSource],
        _ tally: ProgressCounter,
        _ newTaker: @escaping @Sendable () throws -> Taker
    ) throws {
        let parts = concurrently(sources, width: 4) { source in
            var taker = try newTaker()
            try source.read(into: &taker, onPiece: tally.add)
            return taker.inventory
        }
        for part in try parts.map({ try $0.get() }) {
            slotBytes = zip(slotBytes, part.slotBytes).map(+)
            slotKeyCounts = zip(slotKeyCounts, part.slotKeyCounts).map(+)
            databaseBytes.merge(part.databaseBytes) { $0.merging($1, uniquingKeysWith: +) }
            cold.merge(part.cold)
            expiredCount += part.expiredCount
            hasPermanentKey = hasPermanentKey || part.hasPermanentKey
            hasBlessedKey = hasBlessedKey || part.hasBlessedKey
            databases.formUnion(part.databases)
            libraries.formUnion(part.libraries)
            specimens.merge(part.specimens) { $0.count <= $1.count ? $0 : $1 }
            largestPayloadByteCount = max(largestPayloadByteCount, part.largestPayloadByteCount)
            definitions.merge(part.definitions)
            rules.merge(part.rules)
            omissions = (omissions.names + part.omissions.names, omissions.count + part.omissions.count)
            if part.untried.count > 0 { untried = (untried.count + part.untried.count, part.untried.reason) }
            sharedSlots.formUnion(SlotSet(part.samples.keys.filter { samples[$0] != nil }))
            samples.merge(part.samples) { $1 }
        }
    }

    private init() {}

    private struct Taker: SnapshotConsumer {
        let rights: TargetRights?
        let placement: Placement
        let hasColdValues: Bool
        var trial: ValueTrial?
        var inventory = SourceInventory()
        var unchecked: [Key] = []
        let inspector = PayloadInspector()
        let now = Clock.unixMilliseconds()

        mutating func add(_ stored: StoredKey) throws {
            let (key, payload, slot) = (stored.key, stored.payload, stored.key.slot(by: placement))
            let inspector = inspector
            let sizes =
                hasColdValues
                ? inspector.sizes(of: payload, key: key.name, expiry: stored.expiry) { inventory.cold.sample($0) }
                : inspector.byteCount(of: payload, key: key.name, expiry: stored.expiry).map {
                    (hot: $0, cold: ColdFootprint())
                }
            guard let (byteCount, footprint) = sizes else {
                throw AdminError("The value of the key \(key) is damaged: \(inspector.fault(of: payload) ?? "").")
            }
            if stored.expiry ?? .max > now {
                inventory.slotBytes[slot] += byteCount
                inventory.databaseBytes[key.database, default: [:]][slot, default: 0] += byteCount
                inventory.cold.add(footprint, to: slot)
                inventory.slotKeyCounts[slot] += 1
            } else {
                inventory.expiredCount += 1
            }
            if stored.expiry == nil { inventory.hasPermanentKey = true }
            if stored.isBlessed { inventory.hasBlessedKey = true }
            inventory.databases.insert(key.database)
            inventory.rules.add(stored, inspector)
            let type = payload.withBytes(DumpPayload.typeNumber)
            if payload.count < inventory.specimens[type]?.count ?? .max {
                inventory.specimens[type] = payload
            }
            inventory.largestPayloadByteCount = max(inventory.largestPayloadByteCount, payload.count)
            inventory.samples[slot] = key
            // All servers take any string.
            if type != RDBType.string.rawValue { try trial?.add(stored) }
            guard rights?.areKeysRestricted == true else { return }
            unchecked.append(key)
            if unchecked.count >= 10_000 { try checkRights() }
        }

        mutating func add(library: [UInt8]) { inventory.libraries.insert(library) }
        mutating func add(definitions: [Request]) { inventory.definitions.add(definitions) }

        mutating func leaveOut(_ subject: String) {
            guard inventory.omissions.names.last != subject else { return }
            if inventory.omissions.names.count < 100 { inventory.omissions.names.append(subject) }
            inventory.omissions.count += 1
        }

        mutating func finish() throws {
            try checkRights()
            try trial?.finish()
            if let trial { inventory.untried = trial.untried }
        }

        private mutating func checkRights() throws { try rights?.require(keys: exchange(&unchecked, with: [])) }
    }
}
