// The options INDENT, NEWLINE and SPACE of JSON.GET.

internal import ApusProtocol

struct TextFormat {
    var indent: [UInt8] = []
    var newline: [UInt8] = []
    /// Follows a colon.
    var space: [UInt8] = []

    var isCompact: Bool { indent.isEmpty && newline.isEmpty && space.isEmpty }

    /// Returns canonical text with the three strings inserted. Empty containers stay on their line.
    func apply(to text: Bytes, work: inout Work) throws(JSONError) -> [UInt8] {
        var (output, offset, depth) = ([UInt8](), 0, 0)
        func breakLine() throws(JSONError) {
            let byteCount = newline.count + depth * indent.count
            try work.write(byteCount: byteCount)
            output += newline
            for _ in 0..<depth { output += indent }
        }
        while offset < text.count {
            let byte = text[offset]
            let isEmpty = byte.opens && text[offset + 1].closes
            let end = byte == .quote ? text.endOfString(at: offset) : offset + (isEmpty ? 2 : 1)
            if byte.closes {
                depth -= 1
                try breakLine()
            }
            output.append(text[offset..<end])
            offset = end
            if byte == .colon {
                try work.write(byteCount: space.count)
                output += space
            } else if byte == .comma || byte.opens && !isEmpty {
                if byte.opens { depth += 1 }
                try breakLine()
            }
        }
        return output
    }
}
