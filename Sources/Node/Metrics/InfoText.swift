// Writes metrics in the format of INFO: a heading for each section, and a line `name:value` for each field.

package import ApusProtocol
internal import ApusSystem

package struct InfoText {
    /// The parts of a metric that INFO needs. Copying whole metrics would take a fifth of its time.
    struct Field: Sendable {
        fileprivate let name: StaticString
        fileprivate var readValue: Metric.Read<MetricValue?>?
        fileprivate var readSamples: Metric.Read<[MetricSample]>?
        fileprivate var writeLines: Metric.Write?

        init?(_ metric: Metric) {
            guard let name = metric.field else { return nil }
            self.name = name
            switch metric.source {
            case .single(let read): readValue = read
            case .samples(let read): readSamples = read
            case .lines(let write): writeLines = write
            }
        }
    }

    private let text: ReplyBuffer

    package init(_ sections: [MetricSection], of reading: NodeReading) {
        // A small block comes from the thread's cache.
        text = ReplyBuffer(capacity: sections.count == 1 && sections[0].fields.count < 32 ? 1024 : 16 << 10)
        for section in sections {
            text.append(text.isEmpty ? "# " as StaticString : "\r\n# ")
            text.append(section.title)
            let array = section.fields
            let fields = array.span
            for index in fields.indices { write(fields[index], of: reading) }
            text.append("\r\n")
        }
    }

    package var string: String { withExtendedLifetime(text) { text.unsent.text } }

    package func write(to reply: ReplyBuffer) {
        reply.verbatim(text.unsent, format: Array("txt".utf8))
        extendLifetime(text)
    }

    @inline(always)
    private func write(_ field: borrowing Field, of reading: NodeReading) {
        if let value = field.readValue?(reading) { return write(field.name, value) }
        field.writeLines?(reading, InfoLines(field: field.name, text: text))
        guard let samples = field.readSamples?(reading) else { return }
        for case let value? in samples.lazy.map(\.value) { write(field.name, value) }
    }

    @inline(always)
    private func write(_ name: StaticString, _ value: consuming MetricValue) {
        text.append("\r\n")
        text.append(name)
        text.append(":")
        switch consume value {
        case .integer(let number): text.append(digitsOf: number)
        case .decimal(let number, let places): text.append(number, places: places)
        case .state(let word, _): text.append(word)
        case .text(let words): text.append(words.inOneLine)
        case .size(let byteCount): text.append(readableByteCount: byteCount)
        case .percent(let number):
            text.append(number, places: 2)
            text.append("%")
        case .distribution: assertionFailure("INFO has no form for a distribution")
        }
    }
}
