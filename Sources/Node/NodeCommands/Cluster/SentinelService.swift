// Writes the replies of SENTINEL. They have the fields of Redis 8.8's Sentinel in its order, and all values are strings.

internal import ApusCluster
internal import ApusProtocol

/// The shard as one client sees it.
struct SentinelService {
    let name: String
    let view: SentinelView
    let client: ClientView
    let configuration: ClusterConfiguration

    private typealias Fields = [(name: String, value: String)]

    func writeAddress(to reply: ReplyBuffer) {
        let (host, port) = address(of: view.primary)
        reply.array(2)
        reply.bulk(host)
        reply.bulk(port)
    }

    func writePrimary(to reply: ReplyBuffer) {
        let own: Fields = [
            ("config-epoch", "\(view.configEpoch)"), ("num-slaves", "\(view.replicas.count)"),
            ("num-other-sentinels", "\(view.others.count)"), ("quorum", "\(view.quorum)"),
            ("failover-timeout", Self.milliseconds(configuration.manualFailoverTimeout)),
            ("parallel-syncs", "\(max(1, view.replicas.count))"),
        ]
        let reported = reportFields(of: view.primary, role: "master")
        write(commonFields(of: view.primary, named: name, role: "master") + reported + own, to: reply)
    }

    func writeReplicas(to reply: ReplyBuffer) {
        let announced = view.replicas.filter(\.isAnnounced)
        reply.array(announced.count)
        for replica in announced {
            let (host, port) = address(of: replica.member)
            let name = host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
            let primary = replica.followsPrimary ? address(of: view.primary) : (host: "?", port: "0")
            let own: Fields = [
                ("master-link-down-time", Self.milliseconds(replica.linkDownTime ?? .zero)),
                ("master-link-status", replica.linkDownTime == nil ? "ok" : "err"),
                ("master-host", primary.host), ("master-port", primary.port),
                ("slave-priority", replica.mayTakeOver ? "100" : "0"),
                ("slave-repl-offset", "\(replica.replicationOffset)"), ("replica-announced", "1"),
            ]
            let reported = reportFields(of: replica.member, role: replica.followsPrimary ? "slave" : "master")
            write(commonFields(of: replica.member, named: name, role: "slave") + reported + own, to: reply)
        }
    }

    func writeSentinels(to reply: ReplyBuffer) {
        reply.array(view.others.count)
        for other in view.others {
            let own: Fields = [
                ("last-hello-message", Self.milliseconds(other.silence)), ("voted-leader", "?"),
                ("voted-leader-epoch", "0"),
            ]
            write(commonFields(of: other, named: other.endpoint.id.description, role: "sentinel") + own, to: reply)
        }
    }

    func writeQuorumCheck(to reply: ReplyBuffer) {
        let count = "\(view.usableVoterCount) usable Sentinels."
        guard let obstacle = view.obstacle else {
            return reply.simple("OK \(count) Quorum and failover authorization can be reached")
        }
        let reason =
            switch obstacle {
            case .tooFewVoters: "A failover needs \(view.quorum) of the voters besides the primary. See cluster-voters"
            case .noCandidate: "No replica answers, has a recent copy, and may take over"
            case .missingChanges:
                "No replica could show that it has all acknowledged writes, because others are down or not in step"
            }
        reply.error("NOQUORUM \(count) \(reason)")
    }

    // MARK: Fields

    private func commonFields(of member: SentinelView.Member, named name: String, role: String) -> Fields {
        let (host, port) = address(of: member)
        let failureTime = role == "master" ? member.failureTime : nil
        let flags = [
            member.isDown ? "s_down" : nil, failureTime == nil ? nil : "o_down", role,
            member.isDisconnected ? "disconnected" : nil,
        ]
        let silence = Self.milliseconds(member.silence)
        var fields: Fields = [
            ("name", name), ("ip", host), ("port", port), ("runid", member.endpoint.id.description),
            ("flags", flags.compactMap(\.self).joined(separator: ",")), ("link-pending-commands", "0"),
            ("link-refcount", "1"), ("last-ping-sent", "0"), ("last-ok-ping-reply", silence),
            ("last-ping-reply", silence),
        ]
        if let time = member.downTime { fields.append(("s-down-time", Self.milliseconds(time))) }
        if let time = failureTime { fields.append(("o-down-time", Self.milliseconds(time))) }
        return fields + [("down-after-milliseconds", Self.milliseconds(configuration.nodeTimeout))]
    }

    /// The fields that Sentinel takes from a server's INFO.
    private func reportFields(of member: SentinelView.Member, role: String) -> Fields {
        let silence = Self.milliseconds(member.silence)
        return [("info-refresh", silence), ("role-reported", role), ("role-reported-time", silence)]
    }

    private func address(of member: SentinelView.Member) -> (host: String, port: String) {
        let (host, port) = member.endpoint.sentinelAddress(configuration.preferredEndpoint, for: client)
        return (host, "\(port)")
    }

    private static func milliseconds(_ time: Duration) -> String { "\(Int64(time / .milliseconds(1)))" }

    private func write(_ fields: Fields, to reply: ReplyBuffer) {
        reply.map(fields.count)
        for (name, value) in fields {
            reply.bulk(name)
            reply.bulk(value)
        }
    }
}
