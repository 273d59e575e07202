// The statistics of one worker's gateway.

package struct GatewayCounters: Sendable {
    /// The commands that the entry node has passed on, also to itself.
    package var forwardedCount = 0
    /// Those among them that do not wait for keys or replicas.
    package var timedCount = 0
    /// The time from the start of each such command to its reply.
    package var delayMicroseconds = 0
    /// How often a request was sent again, after a redirect or the loss of a link.
    package var retryCount = 0
    /// How often a `ReadRound` was not accepted as a whole.
    package var repeatedReadCount = 0
    /// The runs of pipelines that have applied commands.
    package var runCount = 0
    /// The runs that have left some or all of their commands to be sent again.
    package var shortenedRunCount = 0
    package var timeoutCount = 0
    /// The commands of caches that have failed at once, because their shard was down.
    package var downShardCount = 0
    package var unknownOutcomeCount = 0
    /// The commands and transactions that have run on several shards at once.
    package var transactionCount = 0
    /// Those that were refused for `gateway-copy-limit`, or for the version of a member.
    package var crossShardCount = 0

    package init() {}
}

/// The present state of one worker's gateway.
package struct GatewayFigures: Sendable {
    package var counters = GatewayCounters()
    package var transactionRetryCount = 0
    package var clientCount = 0
    package var remoteSessionCount = 0
    /// The open links to other nodes and from them.
    package var linkCount = 0

    package init() {}
}
