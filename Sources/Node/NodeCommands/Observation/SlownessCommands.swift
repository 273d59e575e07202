// LATENCY REQUESTS and MEMORY LARGEKEYS. Each answers with rows, and on the gateway with the rows of all members.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusGateway
internal import ApusLink
internal import ApusProtocol
internal import ApusServer

enum SlownessCommands {
    static let requests = command(
        "latency|requests",
        "Returns the time that clients have waited in the last 10 to 20 seconds, and its parts."
    ) { call in
        let id = call.executor.slotMap?.ownID
        call.askWorkers {
            $0.requests.recent
        } _: { workers, reply in
            let rows = RequestKind.all.compactMap { kind in
                row(of: workers.reduce(into: RequestTimes()) { $0.add($1[kind.index]) }, kind)
            }
            write(rows, of: id, to: reply)
        }
    }

    static let largeKeys = command(
        "memory|largekeys",
        "Returns the largest keys of all databases that a search in the background has found."
    ) { call in
        let rows = call.node.symptoms.current.largeKeys.map { key -> Row in
            [
                ("key", .string(key.name)), ("database", .integer(key.database)), ("type", text(key.typeName)),
                ("bytes", .integer(key.byteCount)),
            ]
        }
        write(rows, of: call.executor.slotMap?.ownID, to: call.reply)
    }

    private typealias Row = [(name: String, value: Reply)]

    private static func command(_ name: String, _ summary: String, _ body: @escaping @Sendable (Call) -> Void)
        -> Command
    {
        Command(
            name,
            summary,
            arity: .exactly(2),
            flags: [.admin, .noscript, .loading, .stale],
            group: .server,
            since: "9.1.0",
            tips: ["nondeterministic_output", "request_policy:all_nodes", "response_policy:special"],
            scope: .nothing
        ) { call throws(CommandError) in
            guard call.seesCluster else { return body(call) }
            call.askMembers { shares, reply in
                let silent = shares.members.filter { $0.share == nil }.map { member, _ in
                    Reply.map([text("node"), text("\(member.id)"), text("unknown"), .integer(1)])
                }
                Reply.array(shares.all.flatMap(\.elements).map { .map($0.elements) } + silent).write(to: reply)
            }
        }
    }

    private static func row(of times: RequestTimes, _ kind: RequestKind) -> Row? {
        guard let median = times.percentile(50), let tail = times.percentile(99) else { return nil }
        var count = 0
        let histogram = times.steps.flatMap { step -> [Reply] in
            count += step.count
            return [.integer(step.microseconds), .integer(count)]
        }
        let head: Row = [
            ("port", text(kind.portName)), ("database", text(kind.databaseName)), ("calls", .integer(count)),
            ("p50_usec", .integer(median)), ("p99_usec", .integer(tail)),
        ]
        let parts: Row = RequestPart.allCases.map { ($0.name + "_usec", .integer(Int(min(times.parts[$0], 1e18)))) }
        return head + parts + [("histogram_usec", .map(histogram))]
    }

    private static func write(_ rows: [Row], of node: NodeID?, to reply: ReplyBuffer) {
        let origin: Row = node.map { [("node", text("\($0)"))] } ?? []
        Reply.array(rows.map { .map((origin + $0).flatMap { [text($0.name), $0.value] }) }).write(to: reply)
    }

    private static func text(_ text: String) -> Reply { .string(Array(text.utf8)) }
}
