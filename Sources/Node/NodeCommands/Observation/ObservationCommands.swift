// MONITOR, SLOWLOG and LATENCY, which show what the server does and how long it takes.

internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusLink
internal import ApusProtocol
internal import ApusServer

enum ObservationCommands {
    static let all = [slowlog, latency, monitor]

    private static let flags: CommandFlags = [.admin, .loading, .stale]

    static let monitor = Command(
        "monitor",
        "Shows every command that the server runs from now on.",
        arity: .exactly(1),
        flags: [.admin, .noscript, .loading, .stale],
        group: .server,
        since: "1.0.0",
        complexity: "",
        scope: .nothing
    ) { call throws(CommandError) in
        // The monitor's lines would be mixed into the reply of EXEC.
        guard !call.executor.isInTransaction else { throw .text("ERR MONITOR isn't allowed for DENY BLOCKING client") }
        call.worker.addMonitor(call.client)
        call.executor.learnConditions()
        call.reply.ok()
    }

    // MARK: SLOWLOG

    static let slowlog = Command(
        "slowlog",
        "A container for commands about the log of slow commands.",
        group: .server,
        since: "2.2.12",
        helpSince: "6.2.0",
        subcommands: [slowlogGet, slowlogLength, slowlogReset]
    )

    static let slowlogGet = Command(
        "slowlog|get",
        "Returns the latest slow commands. -1 returns all.",
        arity: .atLeast(2),
        flags: flags,
        group: .server,
        since: "2.2.12",
        history: ["4.0.0": "Shows the client's address and name."],
        complexity: "O(N) where N is the number of entries returned",
        tips: ["request_policy:all_nodes", "nondeterministic_output"],
        scope: .nothing,
        syntax: "[<count:integer>]"
    ) { call throws(CommandError) in
        guard call.arguments.count <= 3 else { return call.replySubcommandSyntax() }
        var limit = Int64(10)
        if call.arguments.count == 3 {
            guard let count = parseInteger(call.arguments[2]), count >= -1 else {
                throw .text("ERR count should be greater than or equal to -1")
            }
            limit = count
        }
        CommandLogCommands.show(.slow, limit: limit, call)
    }

    static let slowlogLength = Command(
        "slowlog|len",
        "Returns how many slow commands the log contains.",
        arity: .exactly(2),
        flags: flags,
        group: .server,
        since: "2.2.12",
        tips: ["request_policy:all_nodes", "response_policy:agg_sum", "nondeterministic_output"],
        scope: .nothing
    ) { call throws(CommandError) in
        CommandLogCommands.count(.slow, call)
    }

    static let slowlogReset = Command(
        "slowlog|reset",
        "Removes all entries from the log of slow commands.",
        arity: .exactly(2),
        flags: flags,
        group: .server,
        since: "2.2.12",
        complexity: "O(N) where N is the number of entries in the slowlog",
        tips: ["request_policy:all_nodes", "response_policy:all_succeeded"],
        scope: .nothing
    ) { call throws(CommandError) in
        CommandLogCommands.clear(.slow, call)
    }

    // MARK: LATENCY

    static let latency = Command(
        "latency",
        "A container for commands about delays in the server.",
        group: .server,
        since: "2.8.13",
        subcommands: [
            latencyLatest, latencyHistory, latencyReset, latencyGraph, latencyDoctor, latencyHistogram,
            SlownessCommands.requests,
        ]
    )

    /// Declares a subcommand of LATENCY. Every subcommand covers the data of all workers.
    private static func latencySubcommand(
        _ name: String,
        _ summary: String,
        arity: Command.Arity,
        since: String = "2.8.13",
        complexity: String = "O(1)",
        tips: [StaticString] = ["nondeterministic_output", "request_policy:all_nodes", "response_policy:special"],
        syntax: String = "",
        _ body: @escaping Command.Body
    ) -> Command {
        Command(
            name,
            summary,
            arity: arity,
            flags: [.admin, .noscript, .loading, .stale],
            group: .server,
            since: since,
            complexity: complexity,
            tips: tips,
            scope: .nothing,
            syntax: syntax,
            body
        )
    }

    static let latencyLatest = latencySubcommand(
        "latency|latest",
        "Returns the latest and the longest delay of each event.",
        arity: .exactly(2)
    ) { call throws(CommandError) in
        let hasTotals = !call.followsRedis70
        askForEvents(call) { events, reply in
            reply.array(events.count)
            for (name, event) in events.sorted(by: { $0.key < $1.key }) {
                reply.array(hasTotals ? 6 : 4)
                reply.bulk(name)
                reply.integer(event.samples.last?.unixSeconds ?? 0)
                reply.integer(event.samples.last?.milliseconds ?? 0)
                reply.integer(event.longest)
                guard hasTotals else { continue }
                reply.integer(event.sum)
                reply.integer(event.count)
            }
        }
    }

    static let latencyHistory = latencySubcommand(
        "latency|history",
        "Returns the recorded delays of an event.",
        arity: .exactly(3),
        syntax: "<event>"
    ) { call throws(CommandError) in
        let name = call.arguments[2].text
        askForEvents(call) { events, reply in
            let samples = events[name]?.samples ?? []
            reply.array(samples.count)
            for sample in samples {
                reply.array(2)
                reply.integer(sample.unixSeconds)
                reply.integer(sample.milliseconds)
            }
        }
    }

    static let latencyReset = latencySubcommand(
        "latency|reset",
        "Removes the recorded delays of some events, or of all.",
        arity: .atLeast(2),
        tips: ["request_policy:all_nodes", "response_policy:agg_sum"],
        syntax: "[<event>...]"
    ) { call throws(CommandError) in
        if call.seesCluster { return call.askMembers { $1.integer(Set($0.all.flatMap(\.elements).map(\.text)).count) } }
        let (names, isShare) = (call.arguments.from(2).arrays.map(\.text), call.wantsShare)
        call.askWorkers { worker in
            let known = names.isEmpty ? Array(worker.executor.logger.latencyEvents.keys) : names
            return known.filter { worker.executor.logger.resetLatencyEvent($0) }
        } _: { forgotten, reply in
            guard !isShare else {
                return Reply.array(forgotten.joined().map { .string(Array($0.utf8)) }).write(to: reply)
            }
            reply.integer(Set(forgotten.joined()).count)
        }
    }

    static let latencyGraph = latencySubcommand(
        "latency|graph",
        "Draws the recorded delays of an event.",
        arity: .exactly(3),
        syntax: "<event>"
    ) { call throws(CommandError) in
        let name = call.arguments[2].text
        let now = call.now / 1000
        askForEvents(call) { events, reply in
            guard let event = events[name] else {
                return reply.error("ERR No samples available for event '\(name)'")
            }
            reply.verbatim(LatencyReport.graph(name, event, now: now))
        }
    }

    static let latencyDoctor = latencySubcommand(
        "latency|doctor",
        "Explains the recorded delays and suggests remedies.",
        arity: .exactly(2)
    ) { call throws(CommandError) in
        let isOn = call.configuration.latencyMonitorThresholdMilliseconds > 0
        askForEvents(call) { events, reply in reply.verbatim(LatencyReport.advice(events, isMonitorOn: isOn)) }
    }

    static let latencyHistogram = latencySubcommand(
        "latency|histogram",
        "Returns the distribution of the execution times of commands.",
        arity: .atLeast(2),
        since: "7.0.0",
        complexity: "O(N) where N is the number of commands with latency information being retrieved.",
        syntax: "[<command>...]"
    ) { call throws(CommandError) in
        let table = call.executor.core.table
        var seen: Set<String> = []
        let asked = call.arguments.from(2).arrays.map { $0.text.lowercased() }.filter { seen.insert($0).inserted }
        let chosen =
            asked.isEmpty
            ? table.all
            : asked.flatMap { name -> [Command] in
                guard let command = table.all.first(where: { $0.name == name }) else { return [] }
                return command.shownSubcommands.isEmpty ? [command] : command.shownSubcommands
            }
        let (ticks, view) = (call.executor.core.ticks, call.statisticsView)
        call.askWorkers { worker in
            chosen.map { worker.executor.statistics.durations(of: $0.index, in: view) }
        } _: { histograms, reply in
            let opening = reply.openArray()
            var count = 0
            for (index, command) in chosen.enumerated() {
                guard let histogram = LatencyDistribution(sumOf: histograms.compactMap { $0[index] }) else { continue }
                count += 1
                reply.bulk(command.name)
                write(histogram, ticks, to: reply)
            }
            reply.closeMap(opening, pairs: count)
        }
    }

    private static func write(_ histogram: LatencyDistribution, _ ticks: Ticks, to reply: ReplyBuffer) {
        reply.map(2)
        reply.bulk("calls")
        reply.integer(Int64(histogram.total))
        reply.bulk("histogram_usec")
        let opening = reply.openArray()
        var (bound, previous, steps) = (Int64(1), UInt64(0), 0)
        while previous < histogram.total, bound < 1 << 40 {
            let count = histogram.count(upTo: Double(ticks.ticks(microseconds: bound)) * 1.07)
            if count > previous {
                reply.integer(bound)
                reply.integer(Int64(count))
                steps += 1
                previous = count
            }
            bound *= 2
        }
        reply.closeMap(opening, pairs: steps)
    }

    /// Collects the delays of all workers or members by event, and passes them to `write`.
    private static func askForEvents(
        _ call: Call,
        _ write: @escaping ([String: LatencyMonitor.Event], ReplyBuffer) -> Void
    ) {
        if call.seesCluster {
            return call.askMembers { shares, reply in
                let events = shares.all.flatMap(\.pairs).map { ($0.text, LatencyMonitor.Event(share: $1)) }
                write(Dictionary(events) { $0.joined(with: $1) }, reply)
            }
        }
        let isShare = call.wantsShare
        call.askWorkers {
            $0.executor.logger.latencyEvents
        } _: { parts, reply in
            let all = Dictionary(parts.joined().map { ($0, $1) }) { $0.joined(with: $1) }
            if isShare {
                Reply.array(all.flatMap { [.string(Array($0.utf8)), $1.share] }).write(to: reply)
            } else {
                write(all, reply)
            }
        }
    }
}

extension LatencyMonitor.Event {
    fileprivate var share: Reply {
        .array(([longest, sum, Int64(count)] + samples.flatMap { [$0, $1] }).map { .integer(Int($0)) })
    }

    fileprivate init(share: Reply) {
        self.init()
        (longest, sum, count) = (Int64(share[0].number), Int64(share[1].number), share[2].number)
        samples = Reply.array(Array(share.elements.dropFirst(3))).pairs.map { (Int64($0.number), Int64($1.number)) }
    }

    /// Keeps the longest delay of each second.
    fileprivate func joined(with other: Self) -> Self {
        var event = Self()
        event.samples = Dictionary(samples + other.samples, uniquingKeysWith: max).sorted(by: <).suffix(160).map {
            ($0, $1)
        }
        (event.longest, event.sum, event.count) = (max(longest, other.longest), sum &+ other.sum, count &+ other.count)
        return event
    }
}
