// The metrics of the gateway.

internal import ApusGateway

extension Metric {
    static let gateway = MetricSection("Gateway", isDefault: false, needs: .workers) {
        gauge("gateway_clients", "Clients of `gateway-port` and `gateway-tls-port`.") { $0.sum(\.gateway.clientCount) }
            .exported(as: "apus_gateway_clients")
        gauge("gateway_guests", "Sessions that run forwarded commands on this node.") { $0.sum(\.gateway.guestCount) }
            .exported(as: "apus_gateway_guests")
        gauge("gateway_links", "Open gateway links to other nodes and from them.") { $0.sum(\.gateway.linkCount) }
            .exported(as: "apus_gateway_links")
        counter("gateway_forwarded_commands", "Commands that this node has forwarded.") {
            $0.sum(\.gateway.counters.forwardedCount)
        }
        .exported(as: "apus_gateway_forwarded_commands_total")
        counter("gateway_timed_commands", "Forwarded commands that were answered without blocking.") {
            $0.sum(\.gateway.counters.timedCount)
        }
        .exported(as: "apus_gateway_timed_commands_total")
        counter("gateway_delay_usec", in: .microseconds, "The time that these have waited for their replies.") {
            $0.sum(\.gateway.counters.delayMicroseconds)
        }
        .exported(as: "apus_gateway_delay_seconds_total")
        counter("gateway_retries", "Requests that were sent again, after a detour or the loss of a link.") {
            $0.sum(\.gateway.counters.retryCount)
        }
        .exported(as: "apus_gateway_retries_total")
        counter("gateway_timeouts", "Commands that found no primary in time.") {
            $0.sum(\.gateway.counters.timeoutCount)
        }
        .exported(as: "apus_gateway_timeouts_total")
        counter("gateway_unknown_outcomes", "Writes that may or may not have been applied.") {
            $0.sum(\.gateway.counters.unknownOutcomeCount)
        }
        .exported(as: "apus_gateway_unknown_outcomes_total")
        counter("gateway_cross_shard_refusals", "Commands that were refused, because they need several shards at once.")
        {
            $0.sum(\.gateway.counters.crossShardCount)
        }
        .exported(as: "apus_gateway_cross_shard_refusals_total")
    }
}
