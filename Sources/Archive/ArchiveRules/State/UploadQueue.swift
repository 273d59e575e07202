// The objects that wait in the spool. The log and the bases have a queue each, so that neither waits for the other.

internal import ApusArchive

struct UploadQueue {
    private var (log, bases) = ([ObjectName]()[...], [ObjectName]()[...])

    var isEmpty: Bool { log.isEmpty && bases.isEmpty }
    /// The number of waiting bases, where 2 stands for two or more.
    var baseCount: Int { bases.isEmpty ? 0 : bases.first?.time == bases.last?.time ? 1 : 2 }

    var waitingLog: [ObjectName] { Array(log) }

    func first(in lane: StoreJob.Lane) -> ObjectName? { lane == .base ? bases.first : log.first }

    mutating func add(_ name: ObjectName) { if name.isOfBase { bases.append(name) } else { log.append(name) } }

    mutating func remove(_ name: ObjectName) {
        let first = name.isOfBase ? bases.popFirst() : log.popFirst()
        assert(first == name, "objects are uploaded in their order")
    }
}
