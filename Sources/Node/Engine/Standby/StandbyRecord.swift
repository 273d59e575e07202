// A shard's copy of the state of a standby (docs/internals/standby.md). It is a part of the data: an AUX field in an RDB
// file, and the argument of a PING in the log and in a slot migration.
//
//     "apus-standby"   format (1)   role   serial   flag   fault   progress

package import ApusProtocol

package struct StandbyRecord: Equatable, Sendable {
    package enum Role: Int, Sendable {
        /// The shard has never been a part of a standby.
        case absent
        /// The shard gets its first slot key by key, and takes the record of the next batch.
        case joining
        case copying
        case following
        /// A source has ended its writes for a switch, and makes that durable.
        case yielding
        /// It has done so, and its successor may lead.
        case yielded
        /// A standby has applied its last batch, and makes that durable.
        case promoting
        case leading
        /// A source has learnt that its standby was promoted.
        case superseded
    }

    package static let name = "apus-standby"
    private static let prefix = Array(name.utf8) + [1]

    package var role = Role.absent
    /// The number of the batch. A shard runs a batch only directly after the one before it.
    package var serial = 0
    /// Whether the batch may also follow an older one, because it does not build on the data.
    package var skipsAhead = false
    /// The error of a change that has failed on this shard, whose data then differ from those of the source.
    package var fault = ""
    /// The cursor and all else that only the applier reads.
    package var progress: [UInt8] = []

    package init(_ role: Role = .absent) { self.role = role }

    /// Returns nil for bytes that are no record.
    package init?(_ bytes: Bytes) throws(MalformedMessage) {
        guard Self.isOne(bytes) else { return nil }
        var reader = WireReader(bytes)
        guard try reader.raw(count: Self.prefix.count).array == Self.prefix,
            let role = Role(rawValue: try reader.number())
        else { throw MalformedMessage() }
        self.role = role
        (serial, skipsAhead) = (try reader.number(), try reader.flag())
        (fault, progress) = (try reader.string().text, try reader.string().array)
    }

    package static func isOne(_ bytes: Bytes) -> Bool { bytes.begins(with: name) }

    package var encoded: [UInt8] {
        var writer = WireWriter(after: Self.prefix)
        writer.number(role.rawValue)
        writer.number(serial)
        writer.flag(skipsAhead)
        writer.text(fault)
        writer.string(progress)
        return writer.bytes
    }

    /// Whether the batch of `next` may run on a shard with this record.
    package func precedes(_ next: StandbyRecord) -> Bool {
        role == .joining || (next.skipsAhead ? serial < next.serial : serial + 1 == next.serial && fault.isEmpty)
    }
}

/// The part of a standby's state that commands respect.
package struct StandbyMode: Equatable, Sendable {
    package internal(set) var role = StandbyRecord.Role.absent
    /// Whether `standby-of` is set.
    var hasSource = false
    /// Whether a promotion removes that directive for good. If so, the directive stops even a leader, so that a switch
    /// holds although a shard loses its record.
    var sharesSettings = false

    /// Whether only batches change the data. Clients cannot write then, and keys neither expire nor are evicted.
    package var isOn: Bool {
        switch role {
        case .absent, .joining: hasSource
        case .leading: hasSource && sharesSettings
        case .copying, .following, .yielding, .yielded, .promoting, .superseded: true
        }
    }

    /// Whether the clients that wait here must look for the leader. In a switch, they are sent away twice, because those
    /// that reconnect during the pause find no other leader yet.
    func sendsClientsAway(after former: StandbyMode) -> Bool {
        isOn && !former.isOn || role != former.role && role == .superseded
            || role == .following && former.role == .yielded
    }

    package var refusal: CommandRefusal? {
        guard isOn else { return nil }
        return CommandRefusal(
            .wrongContext,
            role == .superseded
                ? "READONLY You can't write here, because the standby was promoted."
                : "READONLY You can't write against a standby."
        )
    }
}
