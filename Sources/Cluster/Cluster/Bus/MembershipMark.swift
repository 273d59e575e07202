// Apus adds these fields to packets, so that a node can tell members from strangers. Redis and Valkey ignore them.

/// The part of a header that lies in its reserved bytes.
struct MembershipMark: Equatable, Sendable {
    struct Flags: OptionSet, Equatable, Sendable {
        let rawValue: UInt8

        /// The sender has no other member, or no slot has an owner in its cluster.
        static let isFree = Flags(rawValue: 0x01)
        static let holdsKeys = Flags(rawValue: 0x02)
        /// No administrator has just asked for this MEET: it goes to a seed, or repeats an earlier one.
        static let isAutomatic = Flags(rawValue: 0x04)
        /// This MEET comes from CLUSTER MEET with FORCE.
        static let isForced = Flags(rawValue: 0x08)
        /// This PONG answers a MEET.
        static let acceptsMeet = Flags(rawValue: 0x10)
        static let refusesMeet = Flags(rawValue: 0x20)
        /// The sender has no link from the receiver.
        static let lacksLink = Flags(rawValue: 0x40)
        /// The sender understands CLUSTER EVERYWHERE, and its bus is authenticated.
        static let sharesState = Flags(rawValue: 0x80)
    }

    struct Status: OptionSet, Equatable, Sendable {
        let rawValue: UInt8

        /// The sender is a replica that follows the changes of its primary.
        static let isInStep = Status(rawValue: 0x01)
        /// The sender's process has started without members or slots.
        static let isNew = Status(rawValue: 0x02)
        /// The sender's files may be old, and it has not got the receiver's `Recollection`.
        static let asksForRecollection = Status(rawValue: 0x04)
        /// The sender can hold the 16 databases that a gateway has by default.
        static let hasGatewayDatabases = Status(rawValue: 0x10)
        // Versions 1.1 and 1.2 read the `FeatureLevel` from the next two, so later versions set them, too.
        static let isApus11 = Status(rawValue: 0x08)
        static let isApus12 = Status(rawValue: 0xE0)
    }

    var cluster: ClusterID?
    /// In a heartbeat for a member of the sender's cluster, `NodeID.prefix` of that member; else 0.
    var addressee: UInt64 = 0
    var flags: Flags = []
    /// Nil for a version that has neither a run nor a status.
    var run: RunID?
    var status: Status = []
    /// The byte behind `featureLevel`.
    var statedLevel = FeatureLevel.basic
}

/// The slots of a cluster, as an extension of a MEET. The receiver compares them with those of its own cluster.
struct SlotUse: Equatable, Sendable {
    private static let extensionType: UInt16 = 0x4150

    /// The slots that have an owner.
    var assigned = SlotSet()
    /// The slots whose owner has keys, or may have some.
    var withKeys = SlotSet()

    var pingExtension: PingExtension {
        var content: [UInt8] = []
        assigned.appendBitmap(to: &content)
        withKeys.appendBitmap(to: &content)
        return .unknown(type: Self.extensionType, content: content)
    }

    /// The slots that both clusters own and one has keys in. Only one owner could keep each.
    func endangeredSlots(joining other: SlotUse) -> SlotSet {
        var slots = withKeys.intersection(other.assigned)
        slots.formUnion(other.withKeys.intersection(assigned))
        return slots
    }
}

extension SlotUse {
    /// Nil if the heartbeat lacks the extension.
    init?(in heartbeat: Heartbeat) {
        for case .unknown(Self.extensionType, let content) in heartbeat.extensions
        where content.count == 2 * SlotSet.byteCount {
            assigned = SlotSet(bitmap: content[..<SlotSet.byteCount])
            withKeys = SlotSet(bitmap: content[SlotSet.byteCount...])
            return
        }
        return nil
    }
}
