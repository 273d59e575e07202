// The commands that create and remove compaction rules.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

enum RuleCommands {
    private static let ruleLimit = 256

    static let all = [
        command(
            "ts.createrule",
            "Makes a series write an aggregate of each bucket into another one.",
            .atLeast(6),
            " aggregation{AGGREGATION <function> <duration:integer>} [<alignment:integer>]",
            create
        ),
        command("ts.deleterule", "Removes a compaction rule.", .exactly(3), "", remove),
    ]

    private static func command(
        _ name: String,
        _ summary: String,
        _ arity: Command.Arity,
        _ syntax: String,
        _ body: @escaping Command.Body
    ) -> Command {
        Command(
            name,
            summary,
            arity: arity,
            keys: .range(from: 1, through: 2, [.readWrite, .access, .update]),
            flags: .write,
            group: .timeSeries,
            since: "8.0.0",
            scope: .keysAndCompanions { _, _ in true },
            syntax: "<source:key> <destination:key>" + syntax,
            body
        )
    }

    @Sendable private static func create(_ call: Call) throws(CommandError) {
        var options = OptionReader(call, from: 3)
        guard options.take("AGGREGATION") else { throw .text("ERR TSDB: Couldn't parse AGGREGATION") }
        let aggregation = try RangeParser.aggregation(&options)
        let alignment =
            options.isAtEnd
            ? 0 : try options.integer(in: 0...Int64.max, orThrow: .text("ERR TSDB: Couldn't parse alignTimestamp"))
        guard options.isAtEnd || call.host.isReplaying, aggregation.functions.count == 1 else { throw .syntax }
        let (from, to) = (call.key(1), call.key(2))
        guard from.bytes.order(to.bytes) != 0 else {
            throw .text("ERR TSDB: the source key and destination key should be different")
        }
        guard !call.isClusterEnabled || from.slot == to.slot || call.host.isReplaying else {
            throw .text("CROSSSLOT TSDB: the series of a compaction rule must be in one slot; give them one hash tag")
        }
        let (source, destination) = (try call.series(call.lookUp(from)), try call.series(call.lookUp(to)))
        let (ofSource, ofDestination) = (
            try RuleLinks(of: from, source, call), try RuleLinks(of: to, destination, call)
        )
        guard ofSource.source == nil else { throw .text("ERR TSDB: the source key already has a source rule") }
        guard ofDestination.source == nil else { throw .text("ERR TSDB: the destination key already has a src rule") }
        guard ofDestination.destinations.allSatisfy({ $0 == nil }) else {
            throw .text("ERR TSDB: the destination key already has a dst rule")
        }
        let kept = zip(source.value.rules, try ofSource.writableDestinations()).filter { $0.1 != nil }.map(\.0)
        guard kept.count < ruleLimit || call.host.isReplaying else {
            throw .text("ERR TSDB: a series has at most 256 rules")
        }
        // A renamed destination of this source may still have the name of the new one.
        var name = to.bytes.array
        while kept.contains(where: { $0.destination == name }) { name.append(UInt8(ascii: "'")) }
        let buckets = Buckets(duration: aggregation.buckets.duration, alignment: alignment)
        call.change(source, of: from, .series("ts.createrule:src")) { series in
            if kept.isEmpty {
                series.name = from.bytes.array
                series.family = .random(in: 1 ... .max)
            }
            series.source = nil
            series.rules = kept + [Rule(destination: name, function: aggregation.functions[0], buckets: buckets)]
        }
        call.change(destination, of: to, .series("ts.createrule:dest")) {
            $0.name = name
            $0.source = source.value.name
            $0.rules = []
            $0.family = source.value.family
        }
        call.reply.ok()
    }

    @Sendable private static func remove(_ call: Call) throws(CommandError) {
        let (from, to) = (call.key(1), call.key(2))
        let (source, wanted) = (try call.series(call.lookUp(from)), to.bytes.array)
        let destinations = try RuleLinks(of: from, source, call).destinations
        // The destination may be gone.
        guard
            let index = destinations.indices.first(where: {
                destinations[$0]?.key ?? source.value.rules[$0].destination == wanted
            })
        else {
            throw .text("ERR TSDB: compaction rule does not exist")
        }
        call.change(source, of: from, .series("ts.deleterule:src")) { $0.rules.remove(at: index) }
        if let box = destinations[index]?.box {
            call.change(box, of: to, .series("ts.deleterule:dest")) { $0.source = nil }
        }
        call.reply.ok()
    }
}
