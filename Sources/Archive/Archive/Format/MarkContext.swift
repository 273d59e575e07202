// The record that follows each mark since version 1.3. With it, a feed can begin to read at any mark.

package import ApusProtocol

package struct MarkContext: Equatable, Sendable {
    package static let name = "apus-context"

    /// The one that the log has selected.
    package let database: Int
    /// No failover takes back the changes before this offset. Nil without a write quorum.
    package let confirmedOffset: Int64?
    package let placement: PlacementRule

    package init(database: Int, confirmedOffset: Int64?, placement: PlacementRule) {
        (self.database, self.confirmedOffset, self.placement) = (database, confirmedOffset, placement)
    }

    /// Returns nil for other bytes.
    package init?(_ argument: Bytes) {
        guard argument.begins(with: Self.name) else { return nil }
        var reader = WireReader(argument[Self.name.utf8.count..<argument.count])
        do {
            database = try reader.number(below: 1 << 31)
            confirmedOffset = try reader.flag() ? reader.offset() : nil
            placement = try reader.placement()
        } catch { return nil }
    }

    /// The whole PING.
    package var encoded: [UInt8] {
        var writer = WireWriter(after: Array(Self.name.utf8))
        writer.number(database)
        writer.flag(confirmedOffset != nil)
        if let confirmedOffset { writer.numbers(confirmedOffset) }
        writer.placement(placement)
        return Mark.ping(writer.bytes)
    }
}
