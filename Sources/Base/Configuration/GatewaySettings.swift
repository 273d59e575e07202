// The directives of the gateway, and their values. `gateway-tls-port` is among the `TLSSettings`.

public struct GatewaySettings: Equatable, Sendable {
    public enum Consistency: String, Choice {
        case strict
        case perKey = "per-key"
    }

    public enum View: String, Choice { case cluster, node }

    /// When the commands of a pipeline travel together, as one transaction.
    public enum Runs: String, Choice { case auto, always, never }

    public var port = 0
    public var timeoutMilliseconds = 30_000
    public var consistency = Consistency.strict
    public var view = View.cluster
    public var runs = Runs.auto
    public var copyByteLimit = 16 << 20
    public var drainSeconds = 5

    public init() {}
}

extension Directive {
    static let gateway: [Directive] = [
        Directive("gateway-port", \.gateway.port, .integer(0...65535))
            .meaning("The port on which the whole cluster looks like one stand-alone server; 0 turns it off."),
        Directive("gateway-tls-port", \.tls.gatewayPort, .integer(0...65535))
            .meaning("The same for clients that use TLS; 0 turns it off."),
        Directive("gateway-timeout", \.gateway.timeoutMilliseconds, .time(in: .milliseconds))
            .meaning("The milliseconds for which a command on the gateway waits for a primary, except in a cache."),
        Directive("gateway-drain-timeout", \.gateway.drainSeconds, .time(in: .seconds, 0...3600))
            .meaning("The seconds that the clients of the gateway get to leave a node that shuts down or is drained."),
        Directive("gateway-consistency", \.gateway.consistency, .choice)
            .meaning(
                "Whether the gateway keeps the order of all commands, or splits MGET, MSET and DEL as proxies do."
            ),
        Directive("gateway-view", \.gateway.view, .choice)
            .meaning(
                "Whether INFO, CLIENT, SLOWLOG, MONITOR and similar commands on the gateway cover all nodes, or this one."
            ),
        Directive("gateway-pipeline-runs", \.gateway.runs, .choice)
            .meaning(
                "When the gateway sends the commands of a pipeline to several shards together, to save round trips."
            ),
        Directive("gateway-copy-limit", \.gateway.copyByteLimit, .memory(0...Int(Int32.max)))
            .meaning("The memory of the values that one command or transaction may copy between shards."),
    ]
}
