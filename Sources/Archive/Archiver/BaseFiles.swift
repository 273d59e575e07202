// Writes a snapshot into the spool, in parts. So a slow store does not keep other snapshots from running.

internal import ApusArchive
internal import ApusProtocol
internal import ApusStorage
internal import ApusSystem
internal import Glibc

/// Memory: owns its descriptor, and deletes the files unless they are published. Thread: the snapshot's.
final class BaseFiles: SnapshotDestination, @unchecked Sendable {
    private(set) var byteCount = 0
    private(set) var failure: SystemError?
    private let spool: Spool
    private let stem = "partial+\(UInt64.random(in: 0 ... .max))-"
    private var descriptor: Int32 = -1
    private var partCount: Int64 = 0

    init(_ spool: Spool) { self.spool = spool }

    deinit {
        if descriptor >= 0 { close(descriptor) }
        for index in 0..<partCount { Files.remove(spool.path("\(stem)\(index)")) }
    }

    func write(_ bytes: Bytes) {
        var rest = bytes
        while failure == nil, !rest.isEmpty {
            let room = ObjectName.partByteCount - byteCount % ObjectName.partByteCount
            let count = min(room, rest.count)
            do throws(SystemError) {
                if room == ObjectName.partByteCount {
                    try complete()
                    descriptor = try spool.create("\(stem)\(partCount)")
                    partCount += 1
                }
                try Files.write(rest[0..<count], to: descriptor)
            } catch {
                failure = error
            }
            byteCount += count
            rest = rest[count..<rest.count]
        }
    }

    func complete() throws(SystemError) {
        if let failure { throw failure }
        guard descriptor >= 0 else { return }
        defer { close(exchange(&descriptor, with: -1)) }
        guard fdatasync(descriptor) == 0 else { throw SystemError("fdatasync in \(spool.folder)") }
    }

    func publish(of timeline: TimelineID, offset: Int64, at time: Int64) throws(SystemError) {
        for index in 0..<partCount {
            try spool.add(
                "\(stem)\(index)",
                as: ObjectName(.base(offset: offset, index: index, count: partCount), of: timeline, at: time)
            )
        }
    }
}
