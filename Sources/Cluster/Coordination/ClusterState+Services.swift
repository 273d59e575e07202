// Gives the state machine its services, such as `Autopilot`, and passes the requests of other floors to them.

public import ApusCluster

extension ClusterState {
    private static var allServices: [any ClusterService] { [Autopilot(), Sharing(), Timekeeping()] }

    /// A node that starts for the first time, with a random id.
    public init(configuration: ClusterConfiguration, random: SeededGenerator, at now: Instant) {
        self.init(configuration: configuration, services: Self.allServices, random: random, at: now)
    }

    /// A node that starts again from its nodes.conf.
    public init(
        restoring saved: NodesConfiguration,
        configuration: ClusterConfiguration,
        random: SeededGenerator,
        at now: Instant
    ) {
        self.init(restoring: saved, configuration: configuration, services: Self.allServices, random: random, at: now)
    }

    // MARK: The autopilot

    public var autopilotCoordinator: NodeID? { core.autopilotCoordinator }

    public func autopilotStatus(at now: Instant) -> AutopilotStatus { service(Autopilot.self).status(at: now, core) }

    public mutating func pauseAutopilot(_ isPaused: Bool) throws(ClusterError) { try Autopilot.pause(isPaused, &core) }

    public mutating func drain(_ name: String?, isOn: Bool, at now: Instant) throws(ClusterError) {
        core.now = now
        try Autopilot.drain(name, isOn: isOn, &core)
    }

    /// Must be called at every tick while the autopilot is on.
    public mutating func noteUsage(_ usage: NodeUsage) {
        withService(Autopilot.self) { autopilot, _ in autopilot.orders.noteUsage(usage) }
    }

    /// A drained node stays a member while the archive lacks the end of its log.
    public mutating func noteArchive(isPending: Bool) {
        withService(Autopilot.self) { autopilot, _ in autopilot.orders.noteArchive(isPending: isPending) }
    }

    public var isDraining: Bool { core.autopilotRecord.isDraining }

    /// A drained node also stays until the clients of its gateway have left.
    public mutating func noteClients(areLeft: Bool) {
        withService(Autopilot.self) { autopilot, _ in autopilot.orders.noteClients(areLeft: areLeft) }
    }

    /// Applies the result of the effect `measureSlots` or `sizeSlots`.
    public mutating func noteCosts(_ costs: SlotCosts, at now: Instant) {
        core.now = now
        withService(Autopilot.self) { $0.orders.continueMove(with: costs, &$1) }
    }

    // MARK: Logical time

    /// The greatest logical time of the members; nil if none has an archive.
    public func logicalTime(at now: Instant) -> Int64? { service(Timekeeping.self).time(at: now) }

    public mutating func noteLogicalTime(_ time: Int64, at now: Instant) {
        withService(Timekeeping.self) { timekeeping, _ in timekeeping.note(time, at: now) }
    }

    // MARK: Shared state

    public var sharedTable: SharedTable { service(Sharing.self).table }

    /// Adopts the table of the file. Call this before the first `settle`.
    public mutating func restore(_ table: SharedTable) { withService(Sharing.self) { $0.restore(table, &$1.core) } }

    public mutating func share(_ values: [SharedKey: [UInt8]?], at now: Instant) throws(SharingRefusal) -> UInt64 {
        core.now = now
        return try withService(Sharing.self) { (sharing, state) throws(SharingRefusal) in
            try sharing.share(values, &state)
        }
    }

    /// Unlike `share`, this works in each cluster. Without an authenticated bus, only this node has the entries.
    package mutating func record(_ values: [SharedKey: [UInt8]?], at now: Instant) {
        core.now = now
        withService(Sharing.self) { $0.record(values, &$1.core) }
    }

    public mutating func noteApplied(_ outcomes: [SharedOutcome], at now: Instant) {
        core.now = now
        withService(Sharing.self) { $0.noteApplied(outcomes, &$1.core) }
    }
}
