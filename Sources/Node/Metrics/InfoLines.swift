// Writes lines of INFO such as `cmdstat_get:calls=1,usec=2`. Joining strings would cost more than all the rest of INFO.

internal import ApusProtocol
internal import ApusSystem

/// The lines of one metric. Like every line of `InfoText`, each begins with the end of the line before it.
struct InfoLines {
    let field: StaticString
    let text: ReplyBuffer

    /// Begins a line whose name ends with `label`.
    func line(_ label: String = "") -> InfoPairs { line { text.append(label) } }
    func line(_ label: Int) -> InfoPairs { line { text.append(digitsOf: Int64(label)) } }
    /// The label need not be valid UTF-8.
    func line(_ label: [UInt8]) -> InfoPairs { line { label.withBytes { text.append($0) } } }

    private func line(label: () -> Void) -> InfoPairs {
        text.append("\r\n")
        text.append(field)
        label()
        text.append(":")
        return InfoPairs(text: text, start: text.count)
    }
}

/// The value of a line. Each call of `with` appends a pair.
struct InfoPairs {
    fileprivate let text: ReplyBuffer
    fileprivate let start: Int

    @discardableResult
    func with(_ name: StaticString, _ value: some BinaryInteger) -> InfoPairs {
        begin { text.append(name) }
        text.append(digitsOf: Int64(clamping: value))
        return self
    }

    @discardableResult
    func with(_ name: StaticString, _ value: String) -> InfoPairs {
        begin { text.append(name) }
        text.append(value.inOneLine)
        return self
    }

    @discardableResult
    func with(_ name: StaticString, _ value: Double) -> InfoPairs {
        begin { text.append(name) }
        text.append(value, places: 2)
        return self
    }

    /// Appends pairs that never change. They must not be the first.
    func add(constant pairs: StaticString) {
        text.append(",")
        text.append(pairs)
    }

    func add(named name: String, _ value: Int) {
        begin { text.append(name) }
        text.append(digitsOf: Int64(value))
    }

    /// Appends a pair such as `p99.9=1.250`.
    func add(percentile name: String, _ value: Double) {
        begin {
            text.append("p")
            text.append(name)
        }
        text.append(value, places: 3)
    }

    private func begin(name: () -> Void) {
        if text.count > start { text.append(",") }
        name()
        text.append("=")
    }
}
