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
        write(serverFields(of: view.primary, named: name, role: "master") + own, to: reply)
    }

    func writeReplicas(to reply: ReplyBuffer) {
        let primary = address(of: view.primary)
        reply.array(view.replicas.count)
        for replica in view.replicas {
            let (host, port) = address(of: replica)
            let name = host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
            let own: Fields = [
                ("master-link-down-time", view.primary.isDown ? Self.milliseconds(view.primary.silence) : "0"),
                ("master-link-status", replica.isDown || view.primary.isDown ? "err" : "ok"),
                ("master-host", primary.host), ("master-port", primary.port),
                ("slave-priority", replica.mayTakeOver ? "100" : "0"),
                ("slave-repl-offset", "\(replica.replicationOffset)"), ("replica-announced", "1"),
            ]
            write(serverFields(of: replica, named: name, role: "slave") + own, to: reply)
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
        guard view.canFailOver else {
            return reply.error(
                "NOQUORUM \(count) A failover needs \(view.quorum) of the voters besides the primary. See cluster-voters"
            )
        }
        reply.simple("OK \(count) Quorum and failover authorization can be reached")
    }

    // MARK: Fields

    private func commonFields(of member: SentinelView.Member, named name: String, role: String) -> Fields {
        let (host, port) = address(of: member)
        let flags = (member.isDown ? "s_down," : "") + (member.isFailed && role == "master" ? "o_down," : "") + role
        let silence = Self.milliseconds(member.silence)
        return [
            ("name", name), ("ip", host), ("port", port), ("runid", member.endpoint.id.description), ("flags", flags),
            ("link-pending-commands", "0"), ("link-refcount", "1"), ("last-ping-sent", "0"),
            ("last-ok-ping-reply", silence), ("last-ping-reply", silence),
            ("down-after-milliseconds", Self.milliseconds(configuration.nodeTimeout)),
        ]
    }

    private func serverFields(of member: SentinelView.Member, named name: String, role: String) -> Fields {
        let silence = Self.milliseconds(member.silence)
        let own: Fields = [("info-refresh", silence), ("role-reported", role), ("role-reported-time", silence)]
        return commonFields(of: member, named: name, role: role) + own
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
