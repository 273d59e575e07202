// The object `report`. One node lists the archive, and all others read here what it has found.

package import ApusProtocol

/// All times are logical.
package struct AuditReport: Equatable, Sendable {
    package static let name = "report"

    /// When the audit has begun.
    package var time: Int64
    /// The newest time of which any shard has uploaded its log.
    package var lastTime: Int64 = 0
    /// The newest time that can be restored; 0 if no recent one can.
    package var restorableTime: Int64 = 0
    /// The timelines that have the slots at that time.
    package var holders: [TimelineID] = []
    /// The recent timelines whose end cannot be rebuilt. Their primaries take a new base.
    package var broken: [TimelineID] = []
    /// The newest gaps, in ascending order.
    package var gaps: [Range<Int64>] = []
    package var ages = ObservedAges()
    /// Nil until the first audit has ended.
    package var retention: HeldRetention?
    /// Whether the audit has only begun, and must list the whole store for lack of an inventory.
    package var isProvisional = false
    /// Why a recent object cannot be read.
    package var fault: String?
    package var surveyFailure: String?

    package init(at time: Int64) { self.time = time }

    package init(_ bytes: Bytes) throws {
        var reader = WireReader(bytes)
        (time, lastTime, restorableTime) = (try reader.time(), try reader.time(), try reader.time())
        (holders, broken) = (try reader.list { try $0.varint() }, try reader.list { try $0.varint() })
        gaps = try reader.list { reader in
            let start = try reader.time()
            return try start..<start + reader.time()
        }
        ages = try ObservedAges(from: &reader)
        let texts = try [reader.string(), reader.string()].map { $0.isEmpty ? nil : $0.text }
        (fault, surveyFailure) = (texts[0], texts[1])
        isProvisional = try reader.flag()
        // Version 1.3 does not say which retention it has had, so the present one may be shorter.
        retention = reader.isAtEnd ? HeldRetention(0) : try reader.flag() ? try HeldRetention(from: &reader) : nil
    }

    package var encoded: [UInt8] {
        var writer = WireWriter()
        writer.numbers(time, lastTime, restorableTime)
        for timelines in [holders, broken] { writer.list(timelines) { $0.varint($1) } }
        writer.list(gaps) { $0.numbers($1.lowerBound, Int64($1.count)) }
        ages.write(to: &writer)
        for text in [fault, surveyFailure] { writer.text(text ?? "") }
        writer.flag(isProvisional)
        writer.flag(retention != nil)
        retention?.write(to: &writer)
        return writer.bytes
    }
}
