// The file manifest.json, which lists the files of a backup.

internal import ApusCluster
internal import ApusProtocol
internal import ApusServer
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

    private static let newestFormat = 1

    init(unixMilliseconds: Int64, shards: [Shard]) { (self.unixMilliseconds, self.shards) = (unixMilliseconds, shards) }

    init(in folder: String) throws {
        let path = Self.path(in: folder)
        guard let bytes = Files.read(path) else {
            throw AdminError("\(folder) has no finished backup: cannot read \(path) (\(SystemError("open").reason)).")
        }
        if let header = try? JSONDecoder().decode(Header.self, from: Data(bytes)), header.format > Self.newestFormat {
            throw AdminError(
                "The backup has format \(header.format), and this version of Apus reads only \(Self.newestFormat)."
            )
        }
        guard let manifest = try? JSONDecoder().decode(Self.self, from: Data(bytes)), manifest.isConsistent else {
            throw AdminError("\(path) is damaged.")
        }
        self = manifest
    }

    package var keyCount: Int { shards.reduce(0) { $0 + $1.keys } }
    package var byteCount: Int { shards.reduce(0) { $0 + $1.bytes } }

    static func path(in folder: String) -> String { folder + "/manifest.json" }

    func write(into folder: String) throws {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys]
        try Files.replace(Self.path(in: folder), with: Array(try encoder.encode(self)) + [UInt8(ascii: "\n")])
    }

    /// Whether the shards have each slot once, and plausible names and numbers.
    private var isConsistent: Bool {
        let sets = shards.compactMap(\.slotSet)
        return sets.count == shards.count && sets.reduce(0) { $0 + $1.count } == slotCount
            && sets.reduce(into: SlotSet()) { $0.formUnion($1) }.count == slotCount
            && shards.allSatisfy { shard in
                !shard.slots.isEmpty && !shard.file.utf8.contains(UInt8(ascii: "/"))
                    && [shard.bytes, shard.keys].allSatisfy((0...1 << 48).contains)
            }
    }
}
