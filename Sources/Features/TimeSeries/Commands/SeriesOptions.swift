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
    /// Whether the encoding stands before the labels, so that it is not merely the text of one.
    private(set) var changesEncoding = false
    private var policy: DuplicatePolicy?
    private var tolerance: (time: Int, value: Double)?
    private var labels: [Label]?
    /// These two belong to the sample of the command.
    private(set) var policyOfSample: DuplicatePolicy?
    private(set) var time: (value: Int, isPresent: Bool)?

    init() {}

    /// Of two equal options, the first counts.
    ///
    /// - Parameter isOfVersion11: whether Apus 1.1.0 may have recorded the words as a client sent them. There, the last of
    ///   equal options counted, and none after LABELS.
    init(_ call: Call, from start: Int, isOfVersion11: Bool = false) throws(CommandError) {
        var options = OptionReader(call, from: start)
        while !options.isAtEnd {
            if options.take("LABELS") {
                changesEncoding = isCompressed != nil
                let hasOptions = !isOfVersion11 && takeOptions(among: options, call)
                labels = try Self.labels(options, allowsOddWord: hasOptions, call)
                return
            }
            var rest = options
            do {
                let option = try SeriesOptions(next: &rest, call)
                self = isOfVersion11 ? option.completed(by: self) : completed(by: option)
                options = rest
            } catch {
                // Redis passes over words that it does not know or need, and passes them on to its replicas.
                guard call.host.isReplaying else { throw error }
                options.skip()
            }
        }
        changesEncoding = isCompressed != nil
    }

    /// Reads one option.
    private init(next options: inout OptionReader, _ call: Call) throws(CommandError) {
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
            let word = try options.word(orThrow: .wrongArity)
            time = (try call.time(word), isPresent: word.isWord("*" as StaticString))
        } else if options.take("IGNORE") {
            let bad = CommandError.text("ERR TSDB: IGNORE needs two numbers that are not negative")
            tolerance = (
                try options.integer(in: 0...Int64.max, orThrow: bad),
                try options.double(allowsHexadecimal: call.host.isReplaying, orThrow: bad)
            )
            guard tolerance?.value ?? 0 >= 0 else { throw bad }
        } else {
            // Old clients leave out the word ENCODING.
            let isNamed = options.take("ENCODING")
            isCompressed = options.take("COMPRESSED") ? true : options.take("UNCOMPRESSED") ? false : nil
            guard isCompressed != nil else { throw isNamed ? .text("ERR TSDB: unknown ENCODING parameter") : .syntax }
        }
    }

    private func completed(by other: SeriesOptions) -> SeriesOptions {
        var all = self
        all.retention = retention ?? other.retention
        all.chunkByteCount = chunkByteCount ?? other.chunkByteCount
        all.isCompressed = isCompressed ?? other.isCompressed
        all.policy = policy ?? other.policy
        all.tolerance = tolerance ?? other.tolerance
        all.policyOfSample = policyOfSample ?? other.policyOfSample
        all.time = time ?? other.time
        return all
    }

    /// Common clients send options after the labels. As in Redis, such words count as both. Words that are no valid
    /// option, such as `retention 30d`, are only a label.
    ///
    /// - Returns: whether there is an option.
    private mutating func takeOptions(among labels: OptionReader, _ call: Call) -> Bool {
        var (words, hasOptions) = (labels, false)
        while !words.isAtEnd {
            var rest = words
            if let option = try? SeriesOptions(next: &rest, call) {
                self = completed(by: option)
                hasOptions = true
            }
            words.skip()
        }
        return hasOptions
    }

    private static func policy(_ options: inout OptionReader) throws(CommandError) -> DuplicatePolicy {
        let bad = CommandError.text("ERR TSDB: Unknown DUPLICATE_POLICY")
        let word = try options.word(orThrow: bad)
        guard let policy = DuplicatePolicy.allCases.first(where: { word.isWord($0.name) }) else { throw bad }
        return policy
    }

    /// A filter could not name a value with a parenthesis or a comma.
    private static func labels(_ words: OptionReader, allowsOddWord: Bool, _ call: Call) throws(CommandError) -> [Label]
    {
        let bad = CommandError.text("ERR TSDB: Couldn't parse LABELS")
        var (options, labels) = (words, [Label]())
        let isReplaying = call.host.isReplaying
        guard options.remainingCount.isMultiple(of: 2) || allowsOddWord || isReplaying else { throw bad }
        while options.remainingCount > 1 {
            let label = Label(name: try options.word(orThrow: bad).array, value: try options.word(orThrow: bad).array)
            guard !label.name.isEmpty, !label.value.isEmpty,
                !label.value.contains(where: "(),".utf8.contains) || isReplaying
            else {
                throw bad
            }
            guard labels.count < labelLimit || isReplaying else {
                throw .text("ERR TSDB: a series has at most 4096 labels")
            }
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

    /// Records all settings of a series, and then the labels. So neither the directives of a replica nor a label with the
    /// name of an option can change them.
    func propagate(_ name: StaticString, _ key: Key, _ series: Series, _ call: Call) {
        call.propagating(name, key) { words in
            let settings: [(option: String, values: [String])] = [
                ("RETENTION", ["\(series.retention)"]),
                ("ENCODING", [series.samples.isCompressed ? "COMPRESSED" : "UNCOMPRESSED"]),
                ("CHUNK_SIZE", ["\(series.chunkByteCount)"]),
                ("DUPLICATE_POLICY", series.policy.map { [$0.name] } ?? []),
                ("IGNORE", ["\(series.tolerance.time)", "\(series.tolerance.value)"]),
            ]
            for (option, values) in settings where !values.isEmpty { for word in [option] + values { words.add(word) } }
            guard let labels else { return }
            words.add("LABELS")
            for text in labels.flatMap({ [$0.name, $0.value] }) { text.withBytes { words.add($0) } }
        }
    }

    /// Stores a new series.
    func create(_ key: Key, _ call: Call) -> Box<Series> {
        let defaults = call.executor.typeDefaults
        let isCompressed = isCompressed ?? (defaults.seriesEncoding == "compressed")
        var series = Series(
            name: key.bytes.array,
            Samples(chunkByteCount: defaults.seriesChunkByteCount, isCompressed: isCompressed)
        )
        series.retention = defaults.seriesRetention
        series.tolerance = (defaults.seriesIgnoredTime, defaults.seriesIgnoredValue)
        series.policy = call.defaultPolicy
        apply(to: &series)
        propagate("TS.CREATE", key, series, call)
        let box = call.makeBox(key, series)
        call.didChange(key, .series("ts.create"))
        return box
    }
}

extension Call {
    var defaultPolicy: DuplicatePolicy {
        DuplicatePolicy.allCases.first { $0.name == executor.typeDefaults.seriesDuplicatePolicy } ?? .block
    }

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
