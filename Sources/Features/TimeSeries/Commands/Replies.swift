// The forms in which replies show samples and labels.

internal import ApusProtocol

extension ReplyBuffer {
    func bulk(_ bytes: [UInt8]) { bytes.withBytes { bulk($0) } }

    func labels(_ labels: [(name: [UInt8], value: [UInt8]?)]) {
        if version == 3 { map(labels.count) } else { array(labels.count) }
        for (name, value) in labels {
            if version == 2 { array(2) }
            bulk(name)
            if let value { bulk(value) } else { null() }
        }
    }

    func rows(_ rows: Rows) {
        array(rows.times.count)
        let width = rows.width
        for index in rows.times.indices where !hasOverflowed { row(index, of: rows, width: width) }
    }

    @inline(__always)
    func row(_ index: Int, of rows: Rows, width: Int = 1) {
        array(1 + width)
        integer(rows.times[index])
        for place in index * width..<min(rows.values.count, (index + 1) * width) { value(rows.values[place]) }
    }

    /// In RESP2, it is a simple string, which has an exponent below 1.
    private func value(_ number: Double) {
        let thousandths = number.magnitude >= 1 && number.magnitude < 1e11 ? Int64(number.magnitude * 1000 + 0.5) : 0
        guard Double(thousandths) / 1000 == number.magnitude else {
            return version == 3 ? double(number) : longValue(number)
        }
        // Most measurements have few digits, which need no search for the shortest text.
        append(byte: UInt8(ascii: version == 3 ? "," : "+"))
        if number.sign == .minus { append(byte: UInt8(ascii: "-")) }
        append(digitsOf: thousandths / 1000)
        var rest = thousandths % 1000
        if rest != 0 { append(byte: UInt8(ascii: ".")) }
        while rest != 0 {
            append(byte: UInt8(ascii: "0") + UInt8(truncatingIfNeeded: rest / 100))
            rest = rest % 100 * 10
        }
        append("\r\n" as StaticString)
    }

    @inline(never)
    private func longValue(_ number: Double) {
        guard number.isFinite else { return simple(number.isNaN ? "NaN" : number < 0 ? "-inf" : "inf" as StaticString) }
        append(byte: UInt8(ascii: "+"))
        withDoubleText(number) { text in
            if (1..<1e17).contains(number.magnitude) { append(text) } else { append(withExponent: text) }
        }
        append("\r\n" as StaticString)
    }

    private func append(withExponent text: Bytes) {
        let start = text[0] == UInt8(ascii: "-") ? 1 : 0
        let end = (start..<text.count).first { text[$0] == UInt8(ascii: "e") } ?? text.count
        let point = (start..<end).first { text[$0] == UInt8(ascii: ".") } ?? end
        let significant = (start..<end).lazy.filter { text[$0] > UInt8(ascii: "0") }
        guard let first = significant.first, let last = significant.last else { return append(text) }
        append(text[0..<start])
        append(byte: text[first])
        if last > first { append(byte: UInt8(ascii: ".")) }
        for index in first + 1..<last + 1 where index != point { append(byte: text[index]) }
        append(byte: UInt8(ascii: "E"))
        let given = end < text.count ? Int(text[end + 1..<text.count].text) ?? 0 : 0
        append(digitsOf: Int64(given + point - first - (first < point ? 1 : 0)))
    }
}
