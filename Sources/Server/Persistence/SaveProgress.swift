// How far the running snapshot is, and how much memory the last ones have needed, for INFO.
//
// Redis reports the pages that were copied after its fork. Here, the same fields report the copies that wait to be
// written.

struct SaveProgress: Sendable {
    /// The figures of the running snapshot; all 0 if there is none.
    var keyCount = 0
    var writtenKeyCount = 0
    var peakByteCount = 0
    /// The peaks of the last RDB file, and of the last base of the append-only file.
    private(set) var lastDumpByteCount = 0
    private(set) var lastBaseByteCount = 0

    var percent: Double { keyCount == 0 ? 0 : Double(writtenKeyCount) * 100 / Double(keyCount) }

    mutating func end(isBase: Bool) {
        if isBase { lastBaseByteCount = peakByteCount } else { lastDumpByteCount = peakByteCount }
        (keyCount, writtenKeyCount, peakByteCount) = (0, 0, 0)
    }
}
