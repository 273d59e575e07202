// The slots that are being moved with CLUSTER SETSLOT, as a primary tells them to a replica.

import ApusProtocol

/// Each slot with the node at the other end of its move.
public struct OpenSlots: Equatable, Sendable {
    /// The name of the auxiliary field in which a snapshot of Valkey has them.
    public static let fieldName = "cluster-slot-states"

    var migrating: [Int: NodeID] = [:]
    var importing: [Int: NodeID] = [:]

    public init() {}

    /// Reads that field: `slot<source,` for each slot that is IMPORTING, and `slot>target,` for each that is MIGRATING.
    /// Skips entries that are not valid.
    public init(text: String) {
        for entry in text.split(separator: ",") {
            guard let arrow = entry.firstIndex(where: { $0 == "<" || $0 == ">" }), let slot = Int(entry[..<arrow]),
                (0..<slotCount).contains(slot), let peer = NodeID(entry[arrow...].dropFirst())
            else { continue }
            if entry[arrow] == ">" { migrating[slot] = peer } else { importing[slot] = peer }
        }
    }

    public var isEmpty: Bool { migrating.isEmpty && importing.isEmpty }

    /// The arguments of the CLUSTER SETSLOT commands that open these slots.
    public var setSlotArguments: [[String]] {
        func arguments(_ slots: [Int: NodeID], _ action: String) -> [[String]] {
            slots.sorted { $0.key < $1.key }.map { ["\($0.key)", action, "\($0.value)"] }
        }
        return arguments(importing, "IMPORTING") + arguments(migrating, "MIGRATING")
    }
}
