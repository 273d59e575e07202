// The file manifest.json, which lists the files of a backup.

internal import ApusCluster
internal import ApusCoordination
internal import ApusProtocol
internal import ApusSystem
internal import FoundationEssentials
internal import Glibc

package struct BackupManifest: Codable, Sendable {
    package struct Shard: Codable, Sendable {
        /// A name within the folder.
        package let file: String
        package let bytes: Int
        package let sha256: String
        /// Ranges as in CLUSTER NODES.
        package let slots: String
        package let node: String
        package let product: String
        /// The number of keys shortly before the snapshot.
        package let keys: Int

        var slotSet: SlotSet? {
            let ranges = slots.split(separator: " ").map(SlotSet.init(range:))
            return ranges.contains(nil) ? nil : ranges.reduce(into: SlotSet()) { $0.formUnion($1 ?? SlotSet()) }
        }
    }

    private struct Header: Decodable { let format: Int }

    package private(set) var format = Self.newestFormat
    package private(set) var writer = "\(Product.name) \(Product.version)"
    package let unixMilliseconds: Int64
    package let shards: [Shard]
    /// The names of the users, without their rights and passwords; nil if they are unknown.
    package var users: [String]?
    /// That of users.acl, which only a backup from an archive has.
    var usersSHA256: String?

    private static let newestFormat = 1

    package init(unixMilliseconds: Int64, shards: [Shard]) {
        (self.unixMilliseconds, self.shards) = (unixMilliseconds, shards)
    }

    package init(in folder: String) throws {
        let path = Self.path(in: folder)
        guard let bytes = Files.read(path) else {
            throw AdminError("\(folder) has no finished backup: cannot read \(path) (\(SystemError("open").reason)).")
        }
        if let header = try? JSONDecoder().decode(Header.self, from: Data(bytes)), header.format > Self.newestFormat {
            throw AdminError(
                "The backup has format \(header.format), and this version of Apus reads only \(Self.newestFormat)."
            )
        }
        do { self = try JSONDecoder().decode(Self.self, from: Data(bytes)) } catch let error as DecodingError {
            throw AdminError("\(path) is damaged: \(error.fault).")
        }
        if let inconsistency { throw AdminError("\(path) is damaged: \(inconsistency).") }
    }

    package var keyCount: Int { shards.reduce(0) { $0 + $1.keys } }
    package var byteCount: Int { shards.reduce(0) { $0 + $1.bytes } }

    static func path(in folder: String) -> String { folder + "/manifest.json" }

    func write(into folder: String) throws {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys]
        try Files.replace(Self.path(in: folder), with: Array(try encoder.encode(self)) + [UInt8(ascii: "\n")])
    }

    /// Nil if the shards have each slot once, and plausible names and numbers.
    private var inconsistency: String? {
        var covered = SlotSet()
        for (index, shard) in shards.enumerated() {
            let field = "the field shards[\(index)]"
            guard let slots = shard.slotSet, !slots.isEmpty else {
                return "\(field).slots must have ranges within 0-\(slotCount - 1)"
            }
            guard !slots.overlaps(covered) else {
                return "\(field).slots repeats \(slots.intersection(covered).summary)"
            }
            covered.formUnion(slots)
            guard !shard.file.utf8.contains(UInt8(ascii: "/")) else { return "\(field).file must be a name without /" }
            for (name, number) in [("bytes", shard.bytes), ("keys", shard.keys)] where !(0...1 << 48).contains(number) {
                return "\(field).\(name) must be from 0 to \(1 << 48)"
            }
        }
        let missing = SlotSet(0..<slotCount).subtracting(covered)
        return missing.isEmpty ? nil : "no field slots has \(missing.summary)"
    }
}

extension DecodingError {
    /// Names the field that is wrong, or the place at which the text is no JSON.
    fileprivate var fault: String {
        func field(_ path: [any CodingKey]) -> String {
            let steps = path.map { key in key.intValue.map { "[\($0)]" } ?? ".\(key.stringValue)" }
            return path.isEmpty ? "the whole text" : "the field \(steps.joined().dropFirst())"
        }
        switch self {
        case .keyNotFound(let key, let context): return "\(field(context.codingPath + [key])) is missing"
        case .valueNotFound(_, let context): return "\(field(context.codingPath)) is null"
        case .typeMismatch(_, let context): return "\(field(context.codingPath)) has a value of the wrong type"
        case .dataCorrupted(let context):
            let place = context.underlyingError.map { " (\($0))" } ?? ""
            return "\(field(context.codingPath)) is no valid JSON\(place)"
        @unknown default: return "\(self)"
        }
    }
}
