// The lexical rules of redis.conf: splitting lines into arguments, quoting arguments, and spelling sizes.

internal import ApusProtocol

/// Splits a line into arguments; nil if a quote is not closed, or text directly follows a closing quote.
///
/// White space separates arguments. In `"…"`, the escape sequences `\n \r \t \b \a \xHH` mean single bytes, and a
/// backslash before any other byte means that byte. In `'…'`, only `\'` is an escape sequence. White space or the end
/// of the line must follow a closing quote.
public func splitArguments(_ line: some Collection<UInt8>) -> [[UInt8]]? {
    Array(line).withBytes { splitWords($0) }
}

/// Returns `argument` in double quotes, so that `splitArguments` returns the original.
public func quoted(_ argument: [UInt8]) -> [UInt8] {
    var result: [UInt8] = [UInt8(ascii: "\"")]
    for byte in argument {
        switch byte {
        case UInt8(ascii: "\\"), UInt8(ascii: "\""): result += [UInt8(ascii: "\\"), byte]
        case UInt8(ascii: "\n"): result += "\\n".utf8
        case UInt8(ascii: "\r"): result += "\\r".utf8
        case UInt8(ascii: "\t"): result += "\\t".utf8
        case 0x08: result += "\\b".utf8
        case 0x07: result += "\\a".utf8
        case 0x20...0x7E: result.append(byte)
        default: result += "\\x\(byte.hexText)".utf8
        }
    }
    result.append(UInt8(ascii: "\""))
    return result
}

/// Parses a size such as `512`, `1k` (1000), `1kb` (1024), `2mb` or `1G`. Returns nil if it is invalid or needs more
/// than 64 bits.
///
/// A size without digits is 0, as in Redis. An overflow is an error, as in Valkey, while Redis wraps around.
public func memorySize(_ text: [UInt8]) -> UInt64? {
    let digits = text.prefix { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }
    let multiplier: UInt64
    switch lowercased(text.dropFirst(digits.count)) {
    case "", "b": multiplier = 1
    case "k": multiplier = 1_000
    case "kb": multiplier = 1 << 10
    case "m": multiplier = 1_000_000
    case "mb": multiplier = 1 << 20
    case "g": multiplier = 1_000_000_000
    case "gb": multiplier = 1 << 30
    default: return nil
    }
    guard !digits.isEmpty else { return 0 }
    guard let number = UInt64(String(decoding: digits, as: UTF8.self)) else { return nil }
    let (size, overflows) = number.multipliedReportingOverflow(by: multiplier)
    return overflows ? nil : size
}

/// Formats `size` with the largest of the units gb, mb and kb that divides it, such as `1gb` for 1073741824.
func spelledMemorySize(_ size: Int) -> String {
    for (unit, bytes) in [("gb", 1 << 30), ("mb", 1 << 20), ("kb", 1 << 10)] where size != 0 && size % bytes == 0 {
        return "\(size / bytes)\(unit)"
    }
    return String(size)
}

/// Parses a decimal integer in its canonical spelling: no plus sign, no leading zeros and no white space.
func canonicalInteger(_ text: [UInt8]) -> Int? {
    text.withBytes { parseInteger($0) }.map { Int($0) }
}

/// Returns `bytes` as text with lowercase ASCII letters. Invalid UTF-8 is replaced, so it matches no name.
func lowercased(_ bytes: some Collection<UInt8>) -> String {
    String(decoding: bytes.map { (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains($0) ? $0 | 0x20 : $0 }, as: UTF8.self)
}

/// Returns `line` without white space at both ends.
public func trimmed(_ line: some BidirectionalCollection<UInt8>) -> [UInt8] {
    guard let first = line.firstIndex(where: { !isLineBlank($0) }),
        let last = line.lastIndex(where: { !isLineBlank($0) })
    else { return [] }
    return Array(line[first...last])
}

private func isLineBlank(_ byte: UInt8) -> Bool {
    byte == UInt8(ascii: " ") || byte == UInt8(ascii: "\t") || byte == UInt8(ascii: "\r") || byte == UInt8(ascii: "\n")
}
