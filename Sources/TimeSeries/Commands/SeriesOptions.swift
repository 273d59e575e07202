// The options with which commands create or change a series.

internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol

struct SeriesOptions {
    static let syntax =
        "[RETENTION <retention:integer>] [ENCODING <encoding>] [CHUNK_SIZE <size:integer>] [DUPLICATE_POLICY <policy>] "
        + "[ignore{IGNORE <time_difference:integer> <value_difference:double>}] [LABELS pairs{<label> <text>}...]"

    private static let labelLimit = 4096

    private var retention, chunkByteCount: Int?
    private(set) var isCompressed: Bool?
    private var policy: DuplicatePolicy?
    private var tolerance: (time: Int, value: Double)?
    private var labels: [Label]?
    /// These two belong to the sample of the command.
    private(set) var policyOfSample: DuplicatePolicy?
    private(set) var time: Int?

    init() {}

    init(_ call: Call, from start: Int) throws(CommandError) {
        var options = OptionReader(call, from: start)
        while !options.isAtEnd {
            if options.take("RETENTION") {
                retention = try options.integer(in: 0...Int64.max, orThrow: .text("ERR TSDB: Couldn't parse RETENTION"))
            } else if options.take("CHUNK_SIZE") {
                let bad = CommandError.text(
                    "ERR TSDB: CHUNK_SIZE value must be a multiple of 8 in the range [48 .. 1048576]"
                )
                let size = try options.integer(in: 0...Int64.max, orThrow: bad)
                guard Series.chunkByteCounts.contains(size), size.isMultiple(of: 8) else { throw bad }
                chunkByteCount = size
            } else if options.take("DUPLICATE_POLICY") {
                policy = try Self.policy(&options)
            } else if options.take("ON_DUPLICATE") {
                policyOfSample = try Self.policy(&options)
            } else if options.take("TIMESTAMP") {
                time = try call.time(try options.word(orThrow: .wrongArity))
            } else if options.take("IGNORE") {
                let bad = CommandError.text("ERR TSDB: IGNORE needs two numbers that are not negative")
                tolerance = (try options.integer(in: 0...Int64.max, orThrow: bad), try options.double(orThrow: bad))
                guard tolerance?.value ?? 0 >= 0 else { throw bad }
            } else if options.take("LABELS") {
                labels = try Self.labels(&options)
            } else {
                // Old clients leave out the word ENCODING.
                let isNamed = options.take("ENCODING")
                isCompressed = options.take("COMPRESSED") ? true : options.take("UNCOMPRESSED") ? false : nil
                guard isCompressed == nil else { continue }
                // Redis passes over unknown words, and passes them on to its replicas.
                guard call.host.isReplaying else {
                    throw isNamed ? .text("ERR TSDB: unknown ENCODING parameter") : .syntax
                }
                _ = try? options.word(orThrow: .syntax)
            }
        }
    }

    private static func policy(_ options: inout OptionReader) throws(CommandError) -> DuplicatePolicy {
        let bad = CommandError.text("ERR TSDB: Unknown DUPLICATE_POLICY")
        let word = try options.word(orThrow: bad)
        guard let policy = DuplicatePolicy.allCases.first(where: { word.isWord($0.name) }) else { throw bad }
        return policy
    }

    /// A filter could not name a value with a parenthesis or a comma.
    private static func labels(_ options: inout OptionReader) throws(CommandError) -> [Label] {
        let bad = CommandError.text("ERR TSDB: Couldn't parse LABELS")
        var labels: [Label] = []
        while !options.isAtEnd {
            let label = Label(name: try options.word(orThrow: bad).array, value: try options.word(orThrow: bad).array)
            guard !label.name.isEmpty, !label.value.isEmpty, !label.value.contains(where: "(),".utf8.contains) else {
                throw bad
            }
            guard labels.count < labelLimit else { throw .text("ERR TSDB: a series has at most 4096 labels") }
            labels.append(label)
        }
        return labels
    }

    func apply(to series: inout Series) {
        series.retention = retention ?? series.retention
        series.chunkByteCount = chunkByteCount ?? series.chunkByteCount
        series.policy = policy ?? series.policy
        series.tolerance = tolerance ?? series.tolerance
        if let labels { series.setLabels(labels) }
    }

    /// Stores a new series. The directives of a replica may differ, so it gets all settings.
    func create(_ key: Key, _ call: Call) -> Box<Series> {
        let defaults = call.executor.typeDefaults
        let isCompressed = isCompressed ?? (defaults.seriesEncoding == "compressed")
        var series = Series(
            name: key.bytes.array,
            Samples(chunkByteCount: defaults.seriesChunkByteCount, isCompressed: isCompressed)
        )
        series.retention = defaults.seriesRetention
        series.tolerance = (defaults.seriesIgnoredTime, defaults.seriesIgnoredValue)
        series.policy = DuplicatePolicy.allCases.first { $0.name == defaults.seriesDuplicatePolicy } ?? .block
        apply(to: &series)
        call.propagating("TS.CREATE", key) { words in
            let settings = [
                "RETENTION", "\(series.retention)", "ENCODING", isCompressed ? "COMPRESSED" : "UNCOMPRESSED",
                "CHUNK_SIZE",
                "\(series.chunkByteCount)", "DUPLICATE_POLICY", series.policy.name, "IGNORE",
                "\(series.tolerance.time)",
                "\(series.tolerance.value)", "LABELS",
            ]
            for word in settings { words.add(word) }
            for text in series.labels.flatMap({ [$0.name, $0.value] }) { text.withBytes { words.add($0) } }
        }
        let box = call.makeBox(key, series)
        call.didChange(key, .series("ts.create"))
        return box
    }
}

extension Call {
    /// Reads the time of a sample. `*` is the present.
    @inline(__always)
    func time(_ text: Bytes) throws(CommandError) -> Int {
        if let time = parseInteger(text), time >= 0 { return Int(time) }
        guard text.isWord("*" as StaticString) else {
            throw .text("ERR TSDB: invalid timestamp, must be a nonnegative integer")
        }
        return Int(now)
    }
}
