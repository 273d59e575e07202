// Chooses the moment of the source that a standby copies.

internal import ApusArchive
internal import ApusExtraction

/// A copy that no operator has asked for goes on where the data have ended. So it never passes a loss of the source.
enum CopyTime {
    case newest(ApplyLimit)
    case notAfter(Int64)
    case firstAfter(Int64)

    /// A logical time, and its wall time.
    typealias Moment = (time: Int64, wallTime: Int64)

    func moment(in reader: ArchiveReader) throws -> Moment {
        let windows = reader.windows
        let choice: (window: ArchiveReader.Window, time: Int64)? =
            switch self {
            case .newest(let limit):
                (windows.last { $0.from <= limit.wallTime && $0.logFrom <= limit.logicalTime } ?? windows.first).map {
                    ($0, min(limit.logicalTime, $0.logTo - max(0, $0.to - limit.wallTime)))
                }
            case .notAfter(let time): windows.last { $0.logFrom <= time }.map { ($0, time) }
            // A time in a short gap would give the moment before it.
            case .firstAfter(let time):
                windows.first { $0.logTo > time + Catalog.toleranceMilliseconds }.map {
                    ($0, time + Catalog.toleranceMilliseconds + 1)
                }
            }
        guard let (window, wanted) = choice else {
            if case .notAfter = self {
                throw ArchiveError("The standby needs a new copy, and the retention has overtaken its time.")
            }
            throw ArchiveError("The archive of the source has no time to copy yet. \(reader.shortfall ?? "")")
        }
        let time = min(max(wanted, window.logFrom), window.logTo)
        return (time, max(0, window.to - (window.logTo - time)))
    }
}
