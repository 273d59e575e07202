// A series in RDB files and DUMP payloads, as the module of Redis stores it. Unlike there, a payload has the rules, too.
//
//     name  retention  chunk size  options  last time  last value  samples  policy  [source]  tolerances (from 8 on)
//     labels; rules: destination, duration, alignment, function, open bucket, whether that has samples (9), state; chunks
//
//     uncompressed chunk   first time, count, size, bytes
//     compressed chunk     size, count, bits, first value, first time, last time, step, last value, window (2), bytes
//
// The upper half of the options, which Redis does not use, is the `family`.

internal import ApusPersistence
internal import ApusProtocol

extension Series: StoredValue {
    static let format = ValueFormat(module: "TSDB-TYPE", encoding: 8, reading: 6...9, allowsCopy: true)

    func write(to encoder: inout RDBEncoder) {
        encoder.write(text: name)
        encoder.write(numbers: retention, chunkByteCount)
        encoder.write(moduleNumber: UInt64(family) << 32 | (samples.isCompressed ? 2 : 1))
        encoder.write(numbers: samples.last?.time ?? 0)
        encoder.write(moduleDouble: samples.last?.value ?? 0)
        encoder.write(numbers: samples.count, policy?.rawValue ?? 0, source == nil ? 0 : 1)
        if let source { encoder.write(text: source) }
        encoder.write(numbers: tolerance.time)
        encoder.write(moduleDouble: tolerance.value)
        encoder.write(numbers: labels.count)
        for text in labels.flatMap({ [$0.name, $0.value] }) { encoder.write(text: text) }
        encoder.write(numbers: rules.count)
        for rule in rules { rule.write(to: &encoder) }
        encoder.write(numbers: max(1, samples.chunks.count))
        for chunk in samples.chunks.dropLast() {
            write(chunk, leastByteCount: Self.chunkByteCounts.lowerBound, to: &encoder)
        }
        write(samples.chunks.last, leastByteCount: chunkByteCount, to: &encoder)
    }

    private func write(_ chunk: SampleChunk?, leastByteCount: Int, to encoder: inout RDBEncoder) {
        var words = chunk?.words ?? []
        words += repeatElement(0, count: max(0, leastByteCount / 8 - words.count))
        let (none, window) = (Sample(time: 0, value: 0), chunk?.window ?? SampleChunk.Window())
        let (first, last, count) = (chunk?.first ?? none, chunk?.last ?? none, chunk?.count ?? 0)
        if samples.isCompressed {
            encoder.write(numbers: 8 * words.count, count, chunk?.bitCount ?? 0)
            encoder.write(moduleNumber: first.value.bitPattern)
            encoder.write(numbers: first.time, last.time, chunk?.step ?? 0)
            encoder.write(moduleNumber: last.value.bitPattern)
            encoder.write(numbers: Int(window.leading), Int(window.trailing))
        } else {
            encoder.write(numbers: first.time, count, 8 * words.count)
        }
        words.withBytes { encoder.write(moduleString: $0) }
    }

    init(from decoder: inout RDBDecoder) throws(RDBError) {
        let (name, retention) = (try decoder.readModuleString().array, try decoder.readNumber())
        let (size, options) = (try decoder.readNumber(), try decoder.readModuleNumber())
        _ = (try decoder.readModuleNumber(), try decoder.readModuleDouble(), try decoder.readModuleNumber())
        let policy = DuplicatePolicy(rawValue: try decoder.readModuleNumber(in: 0...6))
        let source = try decoder.readModuleNumber() == 0 ? nil : try decoder.readModuleString().array
        let tolerance = decoder.moduleEncoding < 8 ? (0, 0) : (try decoder.readNumber(), try decoder.readModuleDouble())
        var (labels, rules) = ([Label](), [Rule]())
        for _ in 0..<(try decoder.readModuleNumber()) {
            labels.append(
                Label(name: try decoder.readModuleString().array, value: try decoder.readModuleString().array)
            )
        }
        for _ in 0..<(try decoder.readModuleNumber()) { rules.append(try Rule(from: &decoder)) }
        let chunkByteCount = min(max(size, Self.chunkByteCounts.lowerBound), Self.chunkByteCounts.upperBound) / 8 * 8
        var samples = Samples(chunkByteCount: chunkByteCount, isCompressed: options & 1 == 0)
        for _ in 0..<(try decoder.readModuleNumber()) { try Self.readChunk(from: &decoder, into: &samples) }
        self.init(name: name, samples)
        self.retention = retention
        self.policy = policy
        self.source = source
        self.tolerance = tolerance
        self.rules = rules
        family = UInt32(options >> 32)
        setLabels(labels)
    }

    /// The samples are encoded again, so the rest of a chunk's state need not be trusted.
    private static func readChunk(from decoder: inout RDBDecoder, into samples: inout Samples) throws(RDBError) {
        var numbers: [UInt64] = []
        for _ in 0..<(samples.isCompressed ? 10 : 3) { numbers.append(try decoder.readModuleNumber()) }
        let words = try decoder.readModuleString().withBytes(\.words)
        let first =
            samples.isCompressed
            ? Sample(time: Int(truncatingIfNeeded: numbers[4]), value: Double(bitPattern: numbers[3])) : nil
        var beginsChunk = true
        guard numbers[1] <= (samples.isCompressed ? 1 + 32 * words.count : words.count / 2),
            SampleChunk.decode(
                Int(numbers[1]),
                from: words,
                first: first,
                { sample in
                    guard sample.time > samples.last?.time ?? -1 else { return false }
                    samples.append(sample, beginsChunk: exchange(&beginsChunk, with: false))
                    return true
                }
            )
        else { throw .invalidValue("the times of a series must ascend from 0 to 2^63", offset: decoder.offset) }
    }
}

extension Rule {
    /// The start of the open bucket if there is none.
    private static let noBucket = UInt64.max

    fileprivate func write(to encoder: inout RDBEncoder) {
        encoder.write(text: destination)
        encoder.write(numbers: buckets.duration, buckets.alignment, function.rawValue)
        encoder.write(moduleNumber: open.map { UInt64(max(0, $0.start)) } ?? Self.noBucket)
        let accumulator = open ?? Accumulator(start: 0, from: 0, after: nil)
        func write(_ numbers: Double...) { for number in numbers { encoder.write(moduleDouble: number) } }
        switch function {
        case .min, .max, .range: write(accumulator.greatest, accumulator.least)
        case .sum, .count, .last, .countNaN, .countAll: write(open == nil ? 0 : accumulator.value(of: function))
        case .average:
            write(accumulator.sum, Double(accumulator.count))
            encoder.write(numbers: 0)
        case .first:
            write(open == nil ? 0 : accumulator.first.value)
            encoder.write(numbers: open == nil ? 1 : 0)
        case .deviation, .sampleDeviation, .variance, .sampleVariance:
            write(accumulator.offsetSum, accumulator.squareSum)
            encoder.write(numbers: accumulator.count)
        case .weightedAverage:
            let (last, start) = (accumulator.last ?? Sample(time: 0, value: 0), max(0, accumulator.start))
            write(accumulator.area)
            encoder.write(numbers: last.time)
            write(last.value)
            encoder.write(numbers: start, buckets.end(of: accumulator.start), accumulator.areaStart, last.time)
            encoder.write(numbers: open == nil || accumulator.areaStart > start ? 1 : 0, accumulator.count, 0)
        }
    }

    fileprivate init(from decoder: inout RDBDecoder) throws(RDBError) {
        let destination = try decoder.readModuleString().array
        let buckets = Buckets(
            duration: try decoder.readModuleNumber(in: 1...Int.max),
            alignment: try decoder.readNumber()
        )
        guard let function = AggregateFunction(rawValue: try decoder.readNumber()) else {
            throw .brokenCollection(offset: decoder.offset)
        }
        let start = Int(exactly: try decoder.readModuleNumber())
        let hasSamples = decoder.moduleEncoding < 9 ? true : try decoder.readModuleNumber() != 0
        var accumulator = Accumulator(start: buckets.start(of: start ?? 0), from: 0, after: nil, origin: 0)
        func count(_ number: Double) -> Int { Int(exactly: number).map { min(max(0, $0), 1 << 60) } ?? 0 }
        accumulator.count = 1
        switch function {
        case .min, .max, .range:
            accumulator.greatest = try decoder.readModuleDouble()
            accumulator.least = try decoder.readModuleDouble()
        case .sum: accumulator.sum = try decoder.readModuleDouble()
        case .count, .countAll: accumulator.count = count(try decoder.readModuleDouble())
        case .countNaN: accumulator.nanCount = count(try decoder.readModuleDouble())
        case .last: accumulator.last = Sample(time: 0, value: try decoder.readModuleDouble())
        case .average:
            accumulator.sum = try decoder.readModuleDouble()
            accumulator.count = count(try decoder.readModuleDouble())
            // After an overflow, Redis keeps the mean in place of the sum.
            if try decoder.readModuleNumber() != 0 { accumulator.sum *= Double(accumulator.count) }
        case .first:
            accumulator.first.value = try decoder.readModuleDouble()
            accumulator.count = try decoder.readModuleNumber() == 0 ? 1 : 0
        case .deviation, .sampleDeviation, .variance, .sampleVariance:
            accumulator.sum = try decoder.readModuleDouble()
            accumulator.squareSum = try decoder.readModuleDouble()
            accumulator.count = try decoder.readModuleNumber(in: 0...1 << 60)
            accumulator.offsetSum = accumulator.sum
        case .weightedAverage:
            accumulator.area = try decoder.readModuleDouble()
            accumulator.last = Sample(
                time: Int(clamping: try decoder.readModuleNumber()),
                value: try decoder.readModuleDouble()
            )
            var numbers: [Int] = []
            for _ in 0..<7 { numbers.append(Int(clamping: try decoder.readModuleNumber())) }
            accumulator.areaStart = numbers[2]
            accumulator.count = min(numbers[5], 1 << 60)
        }
        // Encoding 6 has a flag for an empty bucket.
        if decoder.moduleEncoding == 6, [.sum, .count, .last].contains(function) { _ = try decoder.readModuleNumber() }
        self.init(destination: destination, function: function, buckets: buckets)
        if start != nil, hasSamples, accumulator.hasValue(of: function) { open = accumulator }
    }
}

extension RDBEncoder {
    fileprivate mutating func write(text: [UInt8]) { text.withBytes { write(moduleString: $0) } }
    fileprivate mutating func write(numbers: Int...) { for number in numbers { write(moduleNumber: UInt64(number)) } }
}

extension RDBDecoder {
    fileprivate mutating func readNumber() throws(RDBError) -> Int { try readModuleNumber(in: 0...Int.max) }
}

extension Bytes {
    var words: [UInt64] { (0..<count / 8).map { word64(at: 8 * $0) } }
}

extension [UInt64] {
    /// Lends the words in the byte order of the processor, which is little-endian wherever Apus runs.
    func withBytes<Result>(_ body: (Bytes) -> Result) -> Result {
        unsafe withUnsafeBytes { buffer in
            guard let base = buffer.baseAddress else { return [UInt8]().withBytes(body) }
            return body(unsafe Bytes(base: base, count: buffer.count))
        }
    }
}
