// The metrics of the gateway.

internal import ApusGateway
internal import ApusTransactions

extension Metric {
    static let gateway = MetricSection("Gateway", isDefault: false, needs: .workers) {
        gauge("gateway_clients", "Clients of `gateway-port` and `gateway-tls-port`.") { $0.sum(\.gateway.clientCount) }
            .exported(as: "apus_gateway_clients")
        gauge("gateway_guests", "Sessions that run forwarded commands on this node.") {
            $0.sum(\.gateway.remoteSessionCount)
        }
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
        counter("gateway_retries", "Requests that were sent again, after a redirect or the loss of a link.") {
            $0.sum(\.gateway.counters.retryCount)
        }
        .exported(as: "apus_gateway_retries_total")
        counter(
            "gateway_repeated_reads",
            "Rounds of reads across shards that were repeated, because a key had just changed."
        ) {
            $0.sum(\.gateway.counters.repeatedReadCount)
        }
        .exported(as: "apus_gateway_repeated_reads_total")
        counter("gateway_pipeline_runs", "Parts of pipelines that have gone to their shards together.") {
            $0.sum(\.gateway.counters.runCount)
        }
        .exported(as: "apus_gateway_pipeline_runs_total")
        counter("gateway_shortened_runs", "Runs of pipelines that a conflict or a refusal has cut short.") {
            $0.sum(\.gateway.counters.shortenedRunCount)
        }
        .exported(as: "apus_gateway_shortened_runs_total")
        counter("gateway_timeouts", "Commands that found no primary in time.") {
            $0.sum(\.gateway.counters.timeoutCount)
        }
        .exported(as: "apus_gateway_timeouts_total")
        counter("gateway_cache_failures", "Commands in caches that failed at once, because their shard was down.") {
            $0.sum(\.gateway.counters.downShardCount)
        }
        .exported(as: "apus_gateway_cache_failures_total")
        counter("gateway_unknown_outcomes", "Writes that may or may not have been applied.") {
            $0.sum(\.gateway.counters.unknownOutcomeCount)
        }
        .exported(as: "apus_gateway_unknown_outcomes_total")
        counter("gateway_transactions", "Commands and transactions that this node has run on several shards at once.") {
            $0.sum(\.gateway.counters.transactionCount)
        }
        .exported(as: "apus_gateway_transactions_total")
        counter("gateway_transaction_retries", "Their further attempts, after a conflict, a failover or a move.") {
            $0.sum(\.gateway.transactionRetryCount)
        }
        .exported(as: "apus_gateway_transaction_retries_total")
        gauge("gateway_reservations", "Transactions that have reserved keys of this node.") {
            $0.transactions.preparedCount
        }
        .exported(as: "apus_gateway_reservations")
        gauge("gateway_decisions", "Transactions that this node has decided, and others must still confirm.") {
            $0.transactions.decisionCount
        }
        .exported(as: "apus_gateway_decisions")
        gauge("gateway_oldest_transaction_ms", in: .milliseconds, "The age of the oldest of both kinds.") {
            $0.transactions.oldestMilliseconds
        }
        .exported(as: "apus_gateway_oldest_transaction_seconds")
        gauge("gateway_commands_awaiting_reservations", "Commands and transactions that wait for reserved keys.") {
            $0.transactions.waitingCount
        }
        .exported(as: "apus_gateway_commands_awaiting_reservations")
        counter(
            "gateway_recovered_transactions",
            "Transactions that this node has closed in place of their entry node."
        ) { $0.transactions.recoveredCount }
        .exported(as: "apus_gateway_recovered_transactions_total")
        counter("gateway_cross_shard_refusals", "Refusals for `gateway-copy-limit`, or for the version of a member.") {
            $0.sum(\.gateway.counters.crossShardCount)
        }
        .exported(as: "apus_gateway_cross_shard_refusals_total")
    }
}
