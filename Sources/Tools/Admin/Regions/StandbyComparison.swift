// Compares the data of a standby with those that its source had at the same cursor. It keeps a digest of each key.

internal import ApusConfiguration
internal import ApusProtocol

package struct StandbyComparison: Encodable, Sendable {
    package struct Difference: Encodable, Sendable {
        enum Kind: String, Encodable {
            case missing, extra, value, expiry
        }

        let kind: Kind
        /// Nil for a library, an index or a dictionary.
        let database: Int?
        /// With the escapes that redis-cli reads within double quotes.
        let name: String
    }

    /// The keys and definitions of one side.
    struct Contents: Sendable {
        var keys: [Key: (digest: Int, expiry: Int64?)] = [:]
        /// The commands that create them, by a title.
        var definitions: [[UInt8]: Set<[[UInt8]]>] = [:]
    }

    package let equal: Bool
    /// Why the standby does not follow. It then equals only an old moment of its source.
    package internal(set) var failure: String?
    /// The moment of the source, in Unix milliseconds.
    package let time: Int64
    package let keyCount: Int
    let differenceCount: Int
    let differences: [Difference]

    init(_ standby: Contents, with source: Contents, at time: Int64, limit: Int) {
        func kind<Value>(_ own: Value?, _ wanted: Value?, _ change: (Value, Value) -> Difference.Kind?) -> Difference
            .Kind?
        {
            guard let own, let wanted else { return own == nil ? .missing : .extra }
            return change(own, wanted)
        }
        func text(_ name: [UInt8]) -> String { Array(quoted(name).dropFirst().dropLast()).text }
        let keys = [source.keys, standby.keys.filter { source.keys[$0.key] == nil }].joined().compactMap { key, _ in
            kind(standby.keys[key], source.keys[key]) {
                $0.digest != $1.digest ? .value : $0.expiry != $1.expiry ? .expiry : nil
            }
            .map { (key: key, kind: $0) }
        }.sorted {
            $0.key.database == $1.key.database
                ? $0.key.name.lexicographicallyPrecedes($1.key.name) : $0.key.database < $1.key.database
        }
        let definitions = source.definitions.merging(standby.definitions) { $1 }.keys.compactMap { title in
            kind(standby.definitions[title], source.definitions[title]) { $0 == $1 ? nil : .value }
                .map { Difference(kind: $0, database: nil, name: text(title)) }
        }.sorted { $0.name < $1.name }
        (self.time, keyCount, differenceCount) = (time, source.keys.count, keys.count + definitions.count)
        let first = keys.prefix(limit).map { Difference(kind: $1, database: $0.database, name: text($0.name)) }
        (equal, differences) = (differenceCount == 0, Array((first + definitions).prefix(limit)))
    }

    package var lines: [String] {
        let verbs: [Difference.Kind: String] = [
            .missing: "lacks", .extra: "alone has", .value: "has another value for", .expiry: "has another expiry for",
        ]
        return differences.map { each in
            "The standby \(verbs[each.kind, default: ""]) "
                + (each.database.map { "\"\(each.name)\" in database \($0)." } ?? "\(each.name).")
        }
            + (equal
                ? []
                : ["It has \(counted(differenceCount, "difference")). `apus cluster standby` copies all data again."])
    }
}
