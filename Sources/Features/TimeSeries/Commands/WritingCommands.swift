// The commands that create series, and add or remove samples.
//
// A replica gets each accepted sample with its time as a number, and applies the rules itself.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

enum WritingCommands {
    static let all = [
        command("ts.create", "Creates a time series.", .atLeast(2), SeriesOptions.syntax, scope: .keys, create),
        command(
            "ts.alter",
            "Changes the settings or the labels of a series.",
            .atLeast(2),
            SeriesOptions.syntax,
            scope: .keys,
            alter
        ),
        command(
            "ts.add",
            "Adds a sample to a series, which it may create.",
            .atLeast(4),
            "<time> <value:double> [ON_DUPLICATE <rule>] " + SeriesOptions.syntax,
            flags: [.denyoom, .fast],
            add
        ),
        increasing("ts.incrby", "Adds a sample that is greater than the last one by an amount.", sign: 1),
        increasing("ts.decrby", "Adds a sample that is less than the last one by an amount.", sign: -1),
        command("ts.del", "Removes the samples between two times.", .exactly(4), "<from> <to>", flags: [], remove),
        Command(
            "ts.madd",
            "Adds samples to series that exist.",
            arity: .atLeast(4),
            keys: .all(from: 1, step: 3, [.readWrite, .update]),
            flags: [.write, .denyoom],
            traits: .usesClock,
            routing: .split(.inKeyOrder),
            group: .timeSeries,
            since: "8.0.0",
            complexity: "O(N) where N is the number of samples",
            scope: RuleLinks.scope(),
            syntax: "samples{<key:key> <time> <value:double>}...",
            addSeveral
        ),
    ]

    private static let notASeries = CommandError.text("ERR TSDB: the key is not a TSDB key")

    private static func command(
        _ name: String,
        _ summary: String,
        _ arity: Command.Arity,
        _ syntax: String,
        flags: CommandFlags = .denyoom,
        scope: Command.Scope = RuleLinks.scope(),
        _ body: @escaping Command.Body
    ) -> Command {
        Command(
            name,
            summary,
            arity: arity,
            keys: .one(at: 1, [.readWrite, .update]),
            flags: flags.union(.write),
            traits: .usesClock,
            group: .timeSeries,
            since: "8.0.0",
            complexity: "O(1), or for earlier times O(N) where N is the number of samples in a chunk",
            scope: scope,
            syntax: "<key:key> " + syntax,
            body
        )
    }

    @Sendable private static func create(_ call: Call) throws(CommandError) {
        let (key, options) = (call.key(1), try SeriesOptions(call, from: 2))
        guard call.lookUp(key) == nil else { throw .text("ERR TSDB: key already exists") }
        _ = options.create(key, call)
        call.reply.ok()
    }

    @Sendable private static func alter(_ call: Call) throws(CommandError) {
        let isOfVersion11 = call.host.isReplaying && !call.host.isReplayingRedis
        let (key, options) = (call.key(1), try SeriesOptions(call, from: 2, isOfVersion11: isOfVersion11))
        let box = try call.series(call.lookUp(key))
        guard
            call.host.isReplaying
                || !options.changesEncoding || options.isCompressed == box.value.samples.isCompressed
        else {
            throw .text("ERR TSDB: the encoding of a series cannot be changed")
        }
        call.change(box, of: key, .series("ts.alter"), options.apply)
        options.propagate("TS.ALTER", key, box.value, call)
        call.reply.ok()
    }

    @inline(__always)
    private static func value(_ text: Bytes, _ call: Call) throws(CommandError) -> Double {
        if let value = parseDouble(text), value.isFinite || call.host.isReplaying { return value }
        guard ["nan", "-nan", "+nan"].contains(where: { text.isWord($0 as StaticString) }) else {
            throw .text("ERR TSDB: invalid value")
        }
        return .nan
    }

    /// Returns nil if the key does not exist.
    @inline(__always)
    private static func find(_ key: Key, _ call: Call) throws(CommandError) -> Box<Series>? {
        guard let entry = call.lookUp(key) else { return nil }
        guard let box = entry.box(of: Series.self) else { throw notASeries }
        return box
    }

    @Sendable private static func add(_ call: Call) throws(CommandError) {
        let (key, arguments) = (call.key(1), call.arguments)
        let sample = Sample(time: try call.time(arguments[2]), value: try value(arguments[3], call))
        let options = arguments.count > 4 ? try SeriesOptions(call, from: 4) : nil
        let box = try find(key, call) ?? (options ?? SeriesOptions()).create(key, call)
        call.reply.integer(try store(sample, options?.policyOfSample, in: box, of: key, .series("ts.add"), call))
    }

    @Sendable private static func addSeveral(_ call: Call) throws(CommandError) {
        guard call.arguments.count % 3 == 1 else { throw .wrongArity }
        var (start, failure) = (call.reply.mark, CommandError?.none)
        call.reply.array(call.arguments.count / 3)
        for index in stride(from: 1, to: call.arguments.count, by: 3) {
            do throws(CommandError) {
                let (key, arguments) = (call.key(index), call.arguments)
                let sample = Sample(
                    time: try call.time(arguments[index + 1]),
                    value: try value(arguments[index + 2], call)
                )
                guard let box = try find(key, call) else { throw notASeries }
                call.reply.integer(try store(sample, nil, in: box, of: key, .series("ts.add"), call))
            } catch {
                call.reply.error(error.message ?? "ERR")
                failure = error
            }
        }
        // A primary passes on only the samples that it has stored.
        guard let failure, call.host.isReplaying else { return }
        call.reply.rewind(to: start)
        throw failure
    }

    private static func increasing(_ name: String, _ summary: String, sign: Double) -> Command {
        command(name, summary, .atLeast(3), "<amount:double> [TIMESTAMP <time>] " + SeriesOptions.syntax) {
            call throws(CommandError) in
            let isReplaying = call.host.isReplaying
            guard let amount = parseDouble(call.arguments[2], allowsHexadecimal: isReplaying),
                amount.isFinite || isReplaying
            else {
                throw .text("ERR TSDB: invalid increase/decrease value")
            }
            let (key, options) = (call.key(1), try SeriesOptions(call, from: 3))
            let box = try find(key, call) ?? options.create(key, call)
            let last = box.value.samples.last ?? Sample(time: 0, value: 0)
            var time = options.time?.value ?? Int(call.now)
            // Redis 8.8 does not tell its time, and its clock may be ahead.
            if isReplaying, options.time?.isPresent ?? true { time = max(time, last.time) }
            guard time >= last.time else {
                throw .text("TSDB: timestamp must be equal to or higher than the maximum existing timestamp")
            }
            let sample = Sample(time: time, value: last.value + sign * amount)
            guard sample.value.isFinite || isReplaying else {
                throw .text("ERR TSDB: cannot increment/decrement NaN value, or to infinity")
            }
            call.reply.integer(
                try store(sample, .last, in: box, of: key, .series(sign > 0 ? "ts.incrby" : "ts.decrby"), call)
            )
        }
    }

    /// Returns the time for the reply. If it throws, nothing has changed.
    @inline(__always)
    private static func store(
        _ sample: Sample,
        _ given: DuplicatePolicy?,
        in box: Box<Series>,
        of key: Key,
        _ event: KeyEvent,
        _ call: Call
    ) throws(CommandError) -> Int {
        // A replica may have other directives, so it gets the default as an option.
        let policy = given ?? (box.value.policy == nil ? call.defaultPolicy : nil)
        switch try box.value.examine(sample, policy) {
        case .ignored(let time): return time
        case .latest(let latest) where box.value.rules.isEmpty: call.change(box, of: key, event) { $0.append(latest) }
        case .latest(let latest):
            try change(box, of: key, event, call) {
                $0.append(latest)
            } rules: { rule, _ in
                rule.add(latest)
            }
        case .late(let late, let old):
            let times = late.time...late.time
            try change(box, of: key, event, call) {
                $0.replace(times, by: [late])
            } rules: {
                $0.amend(by: late, replacing: old, in: $1)
            }
        }
        if call.isRecorded { propagate(sample, policy, of: key, call) }
        return sample.time
    }

    @inline(never)
    private static func propagate(_ sample: Sample, _ policy: DuplicatePolicy?, of key: Key, _ call: Call) {
        call.propagating("TS.ADD", key) { words in
            words.add(sample.time)
            withDoubleText(sample.value) { words.add($0) }
            for word in policy.map({ ["ON_DUPLICATE", $0.name] }) ?? [] { words.add(word) }
        }
    }

    /// Changes the samples, and then the destinations of the rules.
    @inline(never)
    private static func change(
        _ box: Box<Series>,
        of key: Key,
        _ event: KeyEvent,
        _ call: Call,
        _ body: (inout Series) -> Void,
        rules follow: (inout Rule, Series) -> Rule.Change?
    ) throws(CommandError) {
        let destinations = box.value.rules.isEmpty ? [] : try RuleLinks(of: key, box, call).writableDestinations()
        var changes: [Rule.Change?] = []
        call.change(box, of: key, event) { series in
            body(&series)
            var rules = exchange(&series.rules, with: [])
            changes = rules.indices.map { follow(&rules[$0], series) }
            series.rules = rules
        }
        for case let (destination?, change?) in zip(destinations, changes) {
            destination.change(.series("ts.add:dest"), call) { $0.replace(change.times, by: change.samples) }
        }
    }

    @Sendable private static func remove(_ call: Call) throws(CommandError) {
        var options = OptionReader(call, from: 2)
        let (key, query) = (call.key(1), try RangeParser(&options, isReversed: false).finish())
        let box = try call.series(call.lookUp(key))
        guard let wanted = query.times, wanted.upperBound >= box.value.oldestTime,
            let first = box.value.samples.find(in: max(wanted.lowerBound, box.value.oldestTime)...wanted.upperBound),
            let last = box.value.samples.find(in: wanted, isLast: true)
        else { return call.reply.integer(0) }
        let (times, oldest) = (first.time...last.time, box.value.oldestTime)
        let rules = zip(box.value.rules, try RuleLinks(of: key, box, call).destinations).filter { $0.1 != nil }.map(\.0)
        guard oldest == 0 || call.host.isReplaying || rules.allSatisfy({ $0.buckets.start(of: first.time) >= oldest })
        else {
            throw .text(
                "ERR TSDB: When a series has compactions, deleting samples or compaction buckets beyond the series retention period is not possible"
            )
        }
        let count = box.value.samples.count(in: times)
        try change(box, of: key, .series("ts.del"), call) { series in
            // An earlier last sample must not bring back those that have passed the retention.
            if oldest > 0 { series.replace(0...oldest - 1, by: []) }
            series.replace(times, by: [])
        } rules: {
            $0.correct(times, in: $1.samples)
        }
        call.reply.integer(count)
    }
}
