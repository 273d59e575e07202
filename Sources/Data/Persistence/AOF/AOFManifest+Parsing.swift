// Parses the manifest of the append-only file.

public import ApusProtocol

/// The reason why a manifest is refused. The texts are those of Redis.
public struct AOFManifestError: Error, Equatable, CustomStringConvertible {
    public enum Reason: String, Sendable {
        case empty = "Found an empty AOF manifest"
        case tooLongLine = "The AOF manifest file contains too long line"
        case invalidFormat = "Invalid AOF manifest file format"
        case path = "File can't be a path, just a filename"
        case unknownType = "Unknown AOF file type"
        case duplicateBase = "Found duplicate base file information"
        case wrongOrder = "Found a non-monotonic sequence number"
    }

    public let reason: Reason
    /// The number of the line, counted from 1, and its text. Nil for `empty` and `tooLongLine`.
    public let line: (number: Int, text: String)?

    public var description: String {
        guard let line else { return reason.rawValue }
        return "Reading the manifest file, at line \(line.number)\n>>> '\(line.text)'\n\(reason.rawValue)"
    }

    public static func == (one: AOFManifestError, other: AOFManifestError) -> Bool {
        one.reason == other.reason && one.line?.number == other.line?.number
    }
}

extension AOFManifest {
    /// The maximum length of a line, including its line break.
    private static let longestLine = 1024
    /// The limit for sequence numbers. It is low enough that incrementing them cannot overflow.
    private static let greatestSequence = Int64(1) << 62

    /// Parses the content of a manifest file.
    public init(parsing text: Bytes) throws(AOFManifestError) {
        guard !text.isEmpty else { throw AOFManifestError(reason: .empty, line: nil) }
        var lines = text.array.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        // A missing line break at the end is also reported as a line that is too long, as in Redis.
        guard lines.removeLast().isEmpty, lines.allSatisfy({ $0.count < Self.longestLine }) else {
            throw AOFManifestError(reason: .tooLongLine, line: nil)
        }
        for (index, line) in lines.enumerated() where line.first != UInt8(ascii: "#") {
            do {
                try add(Array(line))
            } catch {
                throw AOFManifestError(reason: error, line: (index + 1, String(decoding: line, as: UTF8.self)))
            }
        }
    }

    private mutating func add(_ line: [UInt8]) throws(AOFManifestError.Reason) {
        let (part, type) = try parse(line)
        switch type {
        case UInt8(ascii: "b"):
            guard base == nil else { throw .duplicateBase }
            base = part
        case UInt8(ascii: "h"): history.append(part)
        case UInt8(ascii: "i"):
            guard part.sequence > increments.last?.sequence ?? 0 else { throw .wrongOrder }
            increments.append(part)
        default: throw .unknownType
        }
    }

    /// Parses names and values in any order. Unknown names are ignored, since later servers may add some.
    private func parse(_ line: [UInt8]) throws(AOFManifestError.Reason) -> (part: Part, type: UInt8) {
        guard let words = line.withBytes({ splitWords($0) }), words.count >= 6, words.count % 2 == 0 else {
            throw .invalidFormat
        }
        var (name, sequence, type): (String?, Int64?, UInt8?)
        for index in stride(from: 0, to: words.count, by: 2) {
            let value = words[index + 1]
            switch String(decoding: words[index], as: UTF8.self).lowercased() {
            case "file":
                guard !value.contains(UInt8(ascii: "/")) else { throw .path }
                name = String(decoding: value, as: UTF8.self)
            case "seq": sequence = value.withBytes { parseInteger($0) }
            case "type": type = value.first
            default: break
            }
        }
        guard let name, let sequence, let type, !name.isEmpty, sequence != 0,
            sequence < Self.greatestSequence
        else { throw .invalidFormat }
        return (Part(name: name, sequence: sequence), type)
    }
}

extension AOFManifestError.Reason: Error {}
