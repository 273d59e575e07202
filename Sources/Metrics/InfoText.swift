// Writes metrics in the format of INFO: a heading for each section, and a line `name:value` for each field.

package import ApusProtocol
internal import ApusSystem

package struct InfoText {
    /// The parts of a metric that INFO needs. Copying whole metrics would take a fifth of its time.
    struct Field: Sendable {
        fileprivate let name: StaticString
        fileprivate let isPrefix: Bool
        fileprivate var readValue: Metric.Read<MetricValue?>?
        fileprivate var readSamples: Metric.Read<[MetricSample]>?

        init?(_ metric: Metric) {
            guard let name = metric.field else { return nil }
            (self.name, isPrefix) = (name, metric.isPrefix)
            switch metric.source {
            case .single(let read): readValue = read
            case .samples(let read): readSamples = read
            }
        }
    }

    private let text = ReplyBuffer()

    package init(_ sections: [MetricSection], of reading: NodeReading) {
        for section in sections {
            text.append(text.isEmpty ? "# " as StaticString : "\r\n# ")
            text.append(section.title)
            text.append("\r\n")
            let array = section.fields
            let fields = array.span
            for index in fields.indices { write(fields[index], of: reading) }
        }
    }

    package var string: String { withExtendedLifetime(text) { text.unsent.text } }

    package func write(to reply: ReplyBuffer) {
        reply.verbatim(text.unsent, format: Array("txt".utf8))
        extendLifetime(text)
    }

    @inline(always)
    private func write(_ field: borrowing Field, of reading: NodeReading) {
        if let value = field.readValue?(reading) {
            text.append(field.name)
            endLine(with: value)
        } else if let samples = field.readSamples?(reading) {
            for sample in samples {
                guard let value = sample.value else { continue }
                text.append(field.name)
                if field.isPrefix { sample.bytesInInfo?.withBytes { text.append($0) } ?? text.append(sample.labels[0]) }
                endLine(with: value)
            }
        }
    }

    @inline(__always)
    private func endLine(with value: consuming MetricValue) {
        text.append(byte: UInt8(ascii: ":"))
        switch value {
        case .integer(let number): text.append(digitsOf: number)
        case .decimal(let number, let places): text.append(decimal(number, places))
        case .state(let word, _): text.append(word)
        case .text(let words): text.append(words.inOneLine)
        case .distribution: assertionFailure("INFO has no form for a distribution")
        }
        text.append("\r\n")
    }
}
