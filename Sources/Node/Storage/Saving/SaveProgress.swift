// How far the running snapshot is, and how much memory the last ones have needed, for INFO.
//
// Redis reports the pages that were copied after its fork. Here, the same fields report the copies that wait to be
// written.

package struct SaveProgress: Sendable {
    /// The figures of the running snapshot; all 0 if there is none.
    package var keyCount = 0
    package var writtenKeyCount = 0
    package var peakByteCount = 0
    /// The peaks of the last RDB file, and of the last base of the append-only file.
    package private(set) var lastDumpByteCount = 0
    package private(set) var lastBaseByteCount = 0

    package var percent: Double { keyCount == 0 ? 0 : Double(writtenKeyCount) * 100 / Double(keyCount) }

    mutating func end(isBase: Bool) {
        if isBase { lastBaseByteCount = peakByteCount } else { lastDumpByteCount = peakByteCount }
        (keyCount, writtenKeyCount, peakByteCount) = (0, 0, 0)
    }
}
