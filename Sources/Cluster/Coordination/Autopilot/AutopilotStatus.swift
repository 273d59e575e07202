// The autopilot's input from the server, and its output for the administrator.

/// The server's measurements for the autopilot.
public struct NodeUsage: Equatable, Sendable {
    /// The memory of keys and values.
    public var dataBytes = 0
    /// The memory that is left below `maxmemory`; nil without a limit.
    public var freeBytes: Int?
    /// The CPU time of the last seconds, in thousandths of one core.
    public var load = 0
    /// Whether slots move atomically from or to this node.
    public var isMigrating = false
    /// Whether the node refuses writes, because of its disk or a lack of replicas.
    public var refusesWrites = false

    public init() {}
}

/// The autopilot's present activity, for CLUSTER PLAN.
public struct AutopilotStatus: Equatable, Sendable {
    public enum State: String, Sendable {
        case off, paused, forming, working, waiting, idle
    }

    public let state: State
    /// The step that is being carried out, as a sentence; empty if there is none.
    public var step = ""
    /// Why that step is taken, or why none is.
    public var reason = ""
    /// Whether it waits only to improve a cluster that lacks nothing.
    var isHealed = false
}
