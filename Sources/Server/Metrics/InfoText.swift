// Writes metrics in the format of INFO: a heading for each section, and a line `name:value` for each field.

internal import ApusProtocol

struct InfoText {
    private let text = ReplyBuffer()

    init(_ sections: [MetricSection], of reading: NodeReading) {
        for section in sections {
            text.append(text.isEmpty ? "# " as StaticString : "\r\n# ")
            text.append(section.title)
            text.append("\r\n")
            // A span lends each metric. A copy would retain all its parts, which takes a fifth of the time of INFO.
            let all = section.metrics
            let metrics = all.span
            for index in metrics.indices { write(metrics[index], of: reading) }
        }
    }

    func write(to reply: ReplyBuffer) {
        reply.verbatim(text.unsent, format: Array("txt".utf8))
        extendLifetime(text)
    }

    private func write(_ metric: borrowing Metric, of reading: NodeReading) {
        guard let field = metric.field else { return }
        switch metric.source {
        case .single(let read): write(field, read(reading))
        case .samples(let read):
            for sample in read(reading) { write(field, suffixOf: metric.isPrefix ? sample : nil, sample.value) }
        }
    }

    private func write(_ field: StaticString, suffixOf sample: MetricSample? = nil, _ value: MetricValue?) {
        guard let value else { return }
        text.append(field)
        if let bytes = sample?.bytesInInfo {
            bytes.withBytes { text.append($0) }
        } else if let sample {
            text.append(sample.labels[0])
        }
        text.append(byte: UInt8(ascii: ":"))
        switch value {
        case .integer(let number): withIntegerText(number) { text.append($0) }
        case .decimal(let number, let places): text.append(decimal(number, places))
        case .state(let word, _): text.append(word)
        case .text(let words): text.append(words.inOneLine)
        case .distribution: assertionFailure("INFO has no form for \(field)")
        }
        text.append("\r\n")
    }
}
