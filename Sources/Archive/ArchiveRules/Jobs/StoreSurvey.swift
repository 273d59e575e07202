// Lists the whole store, writes the inventory, and deletes the objects that the retention no longer needs.

internal import ApusArchive

package struct StoreSurvey: Sendable {
    package struct Result: Sendable {
        let inventory: Inventory
        /// The gaps within the retention.
        let gaps: [Range<Int64>]
        var failure: String?
    }

    let archive: Archive
    /// Gaps count within the setting.
    let retentionMilliseconds: Int64
    /// Only objects older than this are deleted. The time exceeds the setting for a day after the setting was shortened.
    let heldMilliseconds: Int64
    /// The logical time.
    let time: Int64
    /// The horizon of the new inventory.
    let horizon: Int64
    let ages: ObservedAges

    func run(at site: some ArchiveSite) throws -> Result {
        var (inventory, faults) = (Inventory(), [ArchiveError]())
        inventory.survey = (time, try inventory.listLog(of: archive, nextHorizon: horizon))
        try inventory.listRest(of: archive, faults: &faults)
        let (catalog, oldest) = (inventory.catalog(), ages.horizon(of: heldMilliseconds))
        var gaps = catalog.gaps.filter { $0.upperBound > ages.horizon(of: retentionMilliseconds) ?? 0 }
        // A lifecycle rule that is too short leaves no hole, but takes the oldest times.
        if let needed = ages.oldestTime(within: retentionMilliseconds), let start = catalog.windows.first?.lowerBound,
            needed < start
        {
            gaps.append(needed..<start)
        }
        // Notes that this node cannot read, for lack of a key, may need older objects than the catalog knows.
        let isKnown = faults.allSatisfy { $0.badObject.flatMap(ObjectName.init)?.time ?? 0 < oldest ?? 0 }
        let end = isKnown ? oldest.flatMap(catalog.oldestNeededTime) : nil
        assert(end ?? 0 <= oldest ?? 0, "only objects that are older than the retention are deleted")
        if let end { inventory.prune(before: end) }
        try archive.write(Blob(inventory.encoded), as: Inventory.name)
        var result = Result(inventory: inventory, gaps: gaps)
        guard let end else { return result }
        do {
            try archive.forEachObject(before: end) { if !site.hasEnded { try archive.store.remove("\($0)") } }
        } catch {
            result.failure = "\(error)"
        }
        return result
    }
}
