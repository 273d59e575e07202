// The commands whose share is their ordinary reply, and how the gateway merges these replies.

internal import ApusCommands
internal import ApusEngine
internal import ApusLink
internal import ApusProtocol

enum ClusterMerges {
    typealias Merge = @Sendable (Shares, ReplyBuffer) -> Void

    /// Returns nil for a command that is none of them.
    static func variant(of original: Command) -> Command? {
        let merge = merge(for: original.name)
        guard merge != nil || original.name == "client|list" else { return nil }
        return Command(variantOf: original) { call throws(CommandError) in
            if call.seesCluster {
                call.askMembers(merge: merge ?? clients(for: call))
            } else {
                try original.runBody(call)
            }
        }
    }

    private static func merge(for name: String) -> Merge? {
        switch name {
        case "client|pause", "client|unpause", "config|resetstat", "slowlog|reset", "commandlog|reset", "hotkeys|start",
            "hotkeys|stop", "hotkeys|reset", "memory|purge", "acl|load", "acl|save":
            change
        case "client|unblock":
            { if $0.all.sum == 0, let error = $0.incompleteness { $1.error(error) } else { $1.integer($0.all.sum) } }
        case "lastsave": { $1.integer($0.ofPrimaries.map(\.number).min() ?? 0) }
        case "latency|histogram": histograms
        case "memory|stats": { MemoryStatistics(sumOf: $0.ofPrimaries).write(to: $1) }
        default: nil
        }
    }

    private static func change(_ shares: Shares, _ reply: ReplyBuffer) {
        if let error = shares.incompleteness { return reply.error(error) }
        if shares.all.allSatisfy({ $0 == .null }) { reply.null() } else { reply.ok() }
    }

    /// The ids of each node follow each other, so all gateways give the same order.
    private static func clients(for call: Call) -> Merge {
        @Sendable func firstID(_ text: ArraySlice<UInt8>) -> Int {
            Int(Array(text.dropFirst("id=".count).prefix { $0 != UInt8(ascii: " ") }).text) ?? 0
        }
        // The caller appears as it is now, and not as it waits for the shares.
        let (id, own) = (call.session.id, Array(call.session.summary(now: call.executor.now).utf8))
        return { shares, reply in
            let lines = shares.all.compactMap(\.bytes).sorted { firstID($0[...]) < firstID($1[...]) }.flatMap {
                $0.split(separator: UInt8(ascii: "\n"))
            }
            lines.flatMap { (firstID($0) == id ? own[...] : $0) + [UInt8(ascii: "\n")] }.withBytes {
                reply.verbatim($0, format: Array("txt".utf8))
            }
        }
    }

    private static func histograms(_ shares: Shares, _ reply: ReplyBuffer) {
        let commands = Dictionary(grouping: shares.all.flatMap(\.pairs), by: \.name.text).sorted { $0.key < $1.key }
        reply.map(commands.count)
        for (name, parts) in commands {
            let steps = parts.map { ($0.value.fields["histogram_usec"] ?? .null).pairs }
            let bounds = Set(steps.joined().map(\.name.number)).sorted()
            reply.bulk(name)
            reply.map(2)
            reply.bulk("calls")
            reply.integer(parts.compactMap { $0.value.fields["calls"] }.sum)
            reply.bulk("histogram_usec")
            reply.map(bounds.count)
            for bound in bounds {
                reply.integer(bound)
                reply.integer(steps.compactMap { $0.last { $0.name.number <= bound }?.value }.sum)
            }
        }
    }
}
