// Finds the keys that several plain files have. Which of two values is right, only the operator knows.

internal import ApusCluster
internal import ApusFeatures
internal import ApusProtocol
internal import ApusSystem

struct RepeatedKeys: SnapshotConsumer {
    private let slots: SlotSet
    private let placement: Placement
    private let inspector = PayloadInspector()
    private let now = Clock.unixMilliseconds()
    private var path = ""
    private var seen: [Key: (path: String, value: Int, expiry: Int64?)] = [:]
    private var count = 0

    /// Returns how many keys repeat an earlier one. Throws if one has another value or expiry.
    ///
    /// - Parameter slots: those of which several files have keys. The shards of a cluster have none in common.
    static func count(in files: [SnapshotFile], slots: SlotSet, by placement: Placement) throws -> Int {
        var finder = RepeatedKeys(slots: slots, placement: placement)
        for file in files where !slots.isEmpty {
            finder.path = file.path
            try file.read(into: &finder) { _ in }
        }
        return finder.count
    }

    mutating func add(_ stored: StoredKey) throws {
        guard slots.contains(stored.key.slot(by: placement)) else { return }
        let value = inspector.digest(of: stored.payload, at: now).hashValue
        guard let other = seen.updateValue((path, value, stored.expiry), forKey: stored.key) else { return }
        guard other.value == value, other.expiry == stored.expiry else {
            throw AdminError(
                "The key \(stored.key) differs between \(other.path) and \(path). Name one file of each shard, or restore "
                    + "them one after the other, so that the last one counts. Nothing was changed."
            )
        }
        if stored.expiry ?? .max > now { count += 1 }
    }
}
