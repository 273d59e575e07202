// The errors that the entry node writes itself.

package import ApusCluster
internal import ApusProtocol
internal import ApusTransactions

enum GatewayError {
    /// The command needs several shards at once, which a limit or a member does not allow. It has not run.
    case unsupported(String)
    /// The command has not run.
    case timeout(reason: String)
    /// Waiting for the owner is useless. The command has not run.
    case unavailable(reason: String)
    /// A command of a cache does not wait for a failover. It has not run.
    case shardIsDown(reason: String)
    case unknownOutcome(reason: String)
    /// The error of an owner.
    case passed(String)
    /// The error that a command has replied on the other node. It may quote a key that is not UTF-8.
    case replied([UInt8])

    init(reply: Bytes) { self = .replied(reply.headLine.array) }

    var text: String {
        switch self {
        case .timeout(let reason): TransactionTable.timeoutText + reason
        case .unavailable(let reason), .shardIsDown(let reason): "CLUSTERDOWN The command has not run: \(reason)"
        case .unknownOutcome(let reason):
            "ERR The outcome of the write is unknown. It may or may not have been applied: \(reason)"
        case .passed(let text), .unsupported(let text): text
        case .replied(let line): line.text
        }
    }

    var isUnknownOutcome: Bool { if case .unknownOutcome = self { true } else { false } }
}

extension Gateway {
    private static let partialRemark = " (Other shards have applied their part of the command.)"

    /// The error for all clients while the cluster cannot have a gateway.
    package static func refusal(under map: SlotMap) -> String? {
        (map.hasLeftCluster ? "this node has left its cluster" : map.gatewayObstacle).map {
            "ERR The gateway is not available: \($0)"
        }
    }

    /// Counts an error, and returns its text.
    ///
    /// - Parameter isPartial: whether other shards have applied their part of the write.
    func text(of error: GatewayError, isPartial: Bool = false) -> String {
        switch error {
        case .unsupported: counters.crossShardCount += 1
        case .timeout(let reason), .unavailable(let reason):
            guard !isPartial else { return text(of: .unknownOutcome(reason: reason)) }
            counters.timeoutCount += 1
        case .shardIsDown(let reason):
            counters.downShardCount += 1
            if isPartial { return GatewayError.unknownOutcome(reason: reason).text }
        case .unknownOutcome: counters.unknownOutcomeCount += 1
        case .passed, .replied: if isPartial { return error.text + Self.partialRemark }
        }
        return error.text
    }

    /// As `text(of:isPartial:)`, but keeps the bytes of an owner's reply.
    func write(_ error: GatewayError, isPartial: Bool = false, to reply: ReplyBuffer) {
        guard case .replied(let line) = error else { return reply.error(text(of: error, isPartial: isPartial)) }
        line.withBytes { reply.error("", quoting: $0, isPartial ? Self.partialRemark : "") }
    }
}
