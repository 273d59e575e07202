// The manifest of the append-only file: a text that lists the parts of the file.
//
//     file appendonly.aof.2.base.rdb seq 2 type b      the data when the log began: an RDB file, or commands
//     file appendonly.aof.2.incr.aof seq 2 type i      commands, in the order of their numbers
//     file appendonly.aof.1.base.rdb seq 1 type h      a part that is no longer needed and can be deleted
//
// The rules are those of Redis 7.0, as far as its tests and a running server show them.

internal import ApusProtocol

/// The parts of an append-only file.
public struct AOFManifest: Equatable, Sendable {
    public struct Part: Equatable, Sendable {
        /// The name of a file in the directory of the manifest.
        public let name: String
        public let sequence: Int64

        public init(name: String, sequence: Int64) { (self.name, self.sequence) = (name, sequence) }
    }

    public internal(set) var base: Part?
    /// The parts with commands, in the order in which they are loaded.
    public internal(set) var increments: [Part] = []
    /// The parts that can be deleted, the newest ones first, as Redis writes them.
    public internal(set) var history: [Part] = []

    public init() {}

    /// The name of the manifest itself.
    public static func name(for file: String) -> String { "\(file).manifest" }

    // MARK: Changing

    /// Adds a part to which the next commands are written, and returns it.
    ///
    /// - Parameter file: the name of the append-only file (`appendfilename`).
    public mutating func addIncrement(for file: String) -> Part {
        let sequence = (increments.last?.sequence ?? 0) + 1
        let part = Part(name: "\(file).\(sequence).incr.aof", sequence: sequence)
        increments.append(part)
        return part
    }

    /// Returns the base that a rewrite creates. It is not part of the manifest yet.
    ///
    /// - Parameter isRDB: whether it is an RDB file (`aof-use-rdb-preamble`) or consists of commands.
    public func nextBase(for file: String, isRDB: Bool) -> Part {
        let sequence = (base?.sequence ?? 0) + 1
        return Part(name: "\(file).\(sequence).base.\(isRDB ? "rdb" : "aof")", sequence: sequence)
    }

    /// Makes `part` the base. It must contain all data written before the increment `first`. The old base and the
    /// increments before `first` move to `history`.
    public mutating func replaceBase(with part: Part, before first: Part) {
        let replaced = increments.filter { $0.sequence < first.sequence }
        history = replaced.reversed() + [base].compactMap { $0 } + history
        base = part
        increments.removeAll { $0.sequence < first.sequence }
    }

    /// Clears `history`, after the caller has deleted its files.
    public mutating func forgetHistory() { history = [] }

    // MARK: Writing

    /// The content of the manifest file.
    public var text: String {
        let lines = [line(base, "b")] + history.map { line($0, "h") } + increments.map { line($0, "i") }
        return lines.joined()
    }

    private func line(_ part: Part?, _ type: String) -> String {
        part.map { "file \(quoted($0.name)) seq \($0.sequence) type \(type)\n" } ?? ""
    }
}

/// Quotes and escapes `name` if it is empty, or contains a space, a quote, a backslash or a byte that is not printable
/// ASCII.
private func quoted(_ name: String) -> String {
    let isPlain = name.utf8.allSatisfy { (0x21...0x7E).contains($0) && !#""'\"#.utf8.contains($0) }
    guard name.isEmpty || !isPlain else { return name }
    let text = name.utf8.map { byte in
        switch byte {
        case UInt8(ascii: "\""), UInt8(ascii: "\\"): "\\" + String(Unicode.Scalar(byte))
        case UInt8(ascii: "\n"): "\\n"
        case UInt8(ascii: "\r"): "\\r"
        case UInt8(ascii: "\t"): "\\t"
        case 0x20...0x7E: String(Unicode.Scalar(byte))
        default: "\\x" + byte.hexText
        }
    }
    return "\"\(text.joined())\""
}
