// A size as people write it, such as 4gb, 4GiB, 4Gi or 1.5gb.

internal import ArgumentParser

struct MemorySize {
    /// As in Redis, a single letter counts in thousands.
    private static let units: [String: Double] = ["k", "m", "g", "t"].enumerated().reduce(into: ["": 1, "b": 1]) {
        units,
        letter in
        units[letter.element] = [1e3, 1e6, 1e9, 1e12][letter.offset]
        for ending in ["b", "i", "ib"] { units[letter.element + ending] = Double(1024 << (10 * letter.offset)) }
    }

    let byteCount: Int

    init?(_ text: String) {
        let digits = text.prefix { $0.isASCII && $0.isNumber || $0 == "." }
        guard let number = Double(digits),
            let unit = Self.units[text[digits.endIndex...].drop { $0 == " " }.lowercased()],
            let byteCount = Int(exactly: (number * unit).rounded(.up))
        else { return nil }
        self.byteCount = byteCount
    }

    /// Reads `--maxmemory`.
    init(option text: String) throws {
        guard let size = MemorySize(text) else {
            throw ValidationError("--maxmemory needs a size such as 512mb, 1.5gb or 4GiB.")
        }
        if let doubt = size.doubt { throw ValidationError(doubt) }
        self = size
    }

    /// As a server reads it.
    var spelling: String {
        let unit = [(30, "gb"), (20, "mb"), (10, "kb")].first {
            byteCount > 0 && byteCount.trailingZeroBitCount >= $0.0
        }
        return unit.map { "\(byteCount >> $0)\($1)" } ?? "\(byteCount)"
    }

    /// Nil unless it is too small for any server.
    var doubt: String? {
        guard (1..<1 << 20).contains(byteCount) else { return nil }
        return
            "A maxmemory of \(byteCount) bytes leaves no room for a key. Did you mean \(byteCount)\(byteCount <= 128 ? "gb" : "mb")?"
    }
}
