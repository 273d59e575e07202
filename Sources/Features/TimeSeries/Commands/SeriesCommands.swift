// The feature of time series, and the commands that read one series.

public import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

extension Feature {
    public static let timeSeries = Feature(
        commands: SeriesCommands.all + WritingCommands.all + RuleCommands.all + LabelCommands.all,
        valueTypes: [Series.self],
        module: Module("timeseries", version: 80800, isAlwaysListed: true)
    )
}

extension Command.Group {
    static let timeSeries = Self("timeseries")
}

extension KeyEvent {
    static func series(_ name: StaticString) -> Self { Self(name, letter: UInt8(ascii: "d")) }
}

extension Call {
    func series(_ entry: Entry?) throws(CommandError) -> Box<Series> {
        guard let entry else { throw .text("ERR TSDB: the key does not exist") }
        guard let box = entry.box(of: Series.self) else {
            throw .text("ERR WRONGTYPE Operation against a key holding the wrong kind of value")
        }
        return box
    }
}

enum SeriesCommands {
    static let all = [
        range("ts.range", "Returns the samples between two times, or aggregates of them.", isReversed: false),
        range("ts.revrange", "Like TS.RANGE, but the latest samples come first.", isReversed: true), get, information,
    ]

    private static let scopeOfLatest = RuleLinks.scope { arguments in
        (2..<max(2, arguments.count)).contains { arguments[$0].isWord("LATEST" as StaticString) }
    }

    private static func range(_ name: String, _ summary: String, isReversed: Bool) -> Command {
        Command(
            name,
            summary,
            arity: .atLeast(4),
            keys: .one(at: 1, [.readOnly, .access]),
            flags: .readonly,
            group: .timeSeries,
            since: "8.0.0",
            complexity: "O(log N + M) where N is the number of chunks, and M that of the samples in the range",
            scope: scopeOfLatest,
            syntax: "<key:key> " + RangeParser.syntax
        ) { call throws(CommandError) in
            let key = call.key(1)
            let box = try call.series(call.read(key))
            var options = OptionReader(call, from: 2)
            var parser = try RangeParser(&options, isReversed: isReversed)
            while !options.isAtEnd { guard try parser.take(&options) else { throw .syntax } }
            let query = try parser.finish()
            try call.prepareToVisit(query.work(for: box.value))
            let open =
                query.showsOpenBucket && box.value.source != nil ? try RuleLinks(of: key, box, call).openSample : nil
            let reservation = QueryMemory.Reservation(in: call.host.queryMemory)
            call.reply.rows(try query.rows(of: box.value, open: open, reservation))
            extendLifetime(reservation)
        }
    }

    private static let get = Command(
        "ts.get",
        "Returns the last sample of a series.",
        arity: .atLeast(2),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: [.readonly, .fast],
        group: .timeSeries,
        since: "8.0.0",
        scope: scopeOfLatest,
        syntax: "<key:key> [LATEST]"
    ) { call throws(CommandError) in
        var (options, rows) = (OptionReader(call, from: 2), Rows())
        let (key, showsOpenBucket) = (call.key(1), options.take("LATEST"))
        guard options.isAtEnd else { throw .syntax }
        let box = try call.series(call.read(key))
        guard
            let sample = (showsOpenBucket ? try RuleLinks(of: key, box, call).openSample : nil)
                ?? box.value.samples.last
        else {
            return call.reply.array(0)
        }
        rows.append(sample)
        call.reply.row(0, of: rows)
    }

    private static let information = Command(
        "ts.info",
        "Returns the settings and the figures of a series.",
        arity: .atLeast(2),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: .readonly,
        group: .timeSeries,
        since: "8.0.0",
        complexity: "O(N) where N is the number of chunks",
        scope: RuleLinks.scope(),
        syntax: "<key:key> [DEBUG]"
    ) { call throws(CommandError) in
        var options = OptionReader(call, from: 2)
        let (key, showsChunks, reply) = (call.key(1), options.take("DEBUG"), call.reply)
        guard options.isAtEnd else { throw .syntax }
        let box = try call.series(call.read(key))
        let (series, links) = (box.value, try RuleLinks(of: key, box, call))
        let (samples, kept) = (series.samples, series.oldestTime...Int.max)
        let (source, rules) = (
            links.source,
            zip(series.rules, links.destinations).compactMap { rule, other in other.map { (rule, $0.key) } }
        )
        reply.map(showsChunks ? 16 : 14)
        reply.counts([
            ("totalSamples", samples.count(in: kept)), ("memoryUsage", series.usedBytes + MemoryLayout<Series>.size),
            ("firstTimestamp", samples.find(in: kept)?.time ?? 0), ("lastTimestamp", samples.last?.time ?? 0),
            ("retentionTime", series.retention), ("chunkCount", max(1, samples.chunks.count)),
            ("chunkSize", series.chunkByteCount),
        ])
        for word in [
            "chunkType", samples.isCompressed ? "compressed" : "uncompressed", "duplicatePolicy",
        ] {
            reply.simple(word)
        }
        if let policy = series.policy { reply.simple(policy.name) } else { reply.null() }
        reply.simple("labels")
        reply.labels(series.labels.map { ($0.name, $0.value) })
        reply.simple("sourceKey")
        if let source { reply.bulk(source.key) } else { reply.null() }
        reply.simple("rules")
        write(rules, to: reply)
        reply.counts([("ignoreMaxTimeDiff", series.tolerance.time)])
        reply.simple("ignoreMaxValDiff")
        reply.double(series.tolerance.value)
        guard showsChunks else { return }
        reply.simple("keySelfName")
        reply.bulk(key.bytes)
        reply.simple("Chunks")
        reply.array(samples.chunks.count)
        for chunk in samples.chunks {
            reply.map(5)
            reply.counts([
                ("startTimestamp", chunk.first.time), ("endTimestamp", chunk.last.time), ("samples", chunk.count),
                ("size", chunk.words.usedBytes),
            ])
            reply.simple("bytesPerSample")
            reply.double(Double(chunk.words.usedBytes) / Double(chunk.count))
        }
    }

    private static func write(_ rules: [(Rule, key: [UInt8])], to reply: ReplyBuffer) {
        if reply.version == 3 { reply.map(rules.count) } else { reply.array(rules.count) }
        for (rule, key) in rules {
            if reply.version == 2 { reply.array(4) }
            reply.bulk(key)
            if reply.version == 3 { reply.array(3) }
            reply.integer(rule.buckets.duration)
            reply.simple(rule.function.name.uppercased())
            reply.integer(rule.buckets.alignment)
        }
    }
}

extension ReplyBuffer {
    fileprivate func counts(_ counts: [(name: StaticString, count: Int)]) {
        for (name, count) in counts {
            simple(name)
            integer(count)
        }
    }
}
