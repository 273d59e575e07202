// Finds how much of the primary's stream a replica has synced to its append-only file, for WAITAOF.

internal import ApusStorage
internal import Synchronization

/// The stream and the file count their offsets differently. So a pair of both offsets is kept until the disk reaches it.
struct SyncProgress {
    /// The offset of the stream up to which all changes are synced; nil if it is not known.
    private(set) var offset: Int64?
    private var awaited: (streamOffset: Int64, fileOffset: Int64)?
    /// The offset of the stream when the primary last asked for a confirmation.
    private var askedOffset: Int64 = 0
    /// The last result of `takeOwedFileOffset`, and when the wait for it ends.
    private var wait: (fileOffset: Int64, end: Int64)?

    /// The caller waits so long for a sync.
    static let waitMilliseconds: Int64 = 2000

    /// Returns the offset of the file after whose sync the primary needs another confirmation. Nil if it needs none, or
    /// if the caller already waits for that sync.
    mutating func takeOwedFileOffset(at now: Int64) -> Int64? {
        guard offset ?? 0 < askedOffset, let fileOffset = awaited?.fileOffset else { return nil }
        if let wait, wait.fileOffset == fileOffset, now < wait.end - Self.waitMilliseconds / 2 { return nil }
        wait = (fileOffset, now + Self.waitMilliseconds)
        return fileOffset
    }

    mutating func noteRequest(at streamOffset: Int64) { askedOffset = streamOffset }

    /// - Parameter streamOffset: the offset after the last command that has run.
    mutating func update(_ file: AppendOnlyFile, streamOffset: Int64) {
        guard file.status.withLock({ $0.isOn && $0.hasBase }) else {
            self = SyncProgress()
            return
        }
        let (end, durable) = (file.endOffset, file.durableOffset)
        if let pair = awaited {
            guard pair.fileOffset <= durable else { return }
            offset = pair.streamOffset
        }
        if end <= durable { offset = streamOffset }
        awaited = end <= durable ? nil : (streamOffset: streamOffset, fileOffset: end)
    }
}
