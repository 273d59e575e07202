// The settings of a primary on which the meaning of its log depends. Replicas have their own configuration, but the
// reader of an archive has none. So these settings follow each mark and stand in each base, unless all are defaults.

package import ApusCommands
package import ApusConfiguration
package import ApusProtocol

package struct ReplaySettings: Equatable, Sendable {
    /// The name of the AUX field in an RDB file, and the first bytes of the record.
    package static let recordName = "apus-replay-settings"
    /// The AUX field with the `maxmemory` of a node with cold values, whose data may be far larger.
    package static let memoryLimitName = "apus-cold-maxmemory"

    /// Most of them matter only to the commands of an open transaction, which are logged as the client has sent them.
    private static let directives = [
        "bf-error-rate", "bf-initial-size", "bf-expansion-factor", "cf-initial-size", "cf-bucket-size",
        "cf-max-iterations", "cf-expansion-factor", "hll-sparse-max-bytes", "stream-idmp-duration",
        "stream-idmp-maxsize", "stream-node-max-bytes", "stream-node-max-entries", "ts-chunk-size-bytes",
        "ts-retention-policy", "ts-duplicate-policy", "ts-encoding", "ts-ignore-max-time-diff",
        "ts-ignore-max-val-diff",
    ]

    /// The original names of renamed commands, by their present names. All are in lower case.
    package private(set) var originalNames: [String: String] = [:]
    /// The directives that do not have their default.
    package private(set) var values: [String: String] = [:]

    /// - Parameter renamings: `rename-command` lines in their order.
    package init(renamings: [(old: String, new: String)] = []) {
        for (old, new) in renamings {
            let original = originalNames.removeValue(forKey: old.lowercased()) ?? old.lowercased()
            if !new.isEmpty { originalNames[new.lowercased()] = original }
        }
    }

    package init(_ configuration: Configuration, _ table: CommandTable) {
        // The new names of commands such as CONFIG are secrets that no replay needs.
        for (name, command) in table.named where name != command.name {
            let forms = [command] + command.subcommands
            if forms.contains(where: { $0.flags.contains(.write) })
                || !forms.contains(where: { $0.flags.contains(.admin) })
            {
                originalNames[name.lowercased()] = command.name
            }
        }
        let defaults = Configuration()
        for name in Self.directives {
            assert(defaults.value(of: name) != nil, "\(name) is a directive")
            if let value = configuration.value(of: name), value != defaults.value(of: name) {
                values[name] = value.text
            }
        }
    }

    /// Returns nil for other bytes.
    package init?(record: Bytes) {
        var reader = WireReader(record)
        do {
            guard try reader.raw(count: Self.recordName.utf8.count).text == Self.recordName else { return nil }
            originalNames = try Self.pairs(&reader)
            values = try Self.pairs(&reader).filter { Self.directives.contains($0.key) }
        } catch { return nil }
    }

    /// Nil if all settings are defaults.
    package var record: [UInt8]? {
        guard self != ReplaySettings() else { return nil }
        var writer = WireWriter(after: Array(Self.recordName.utf8))
        for pairs in [originalNames, values] {
            writer.number(pairs.count)
            for (name, value) in pairs.sorted(by: <) {
                writer.text(name)
                writer.text(value)
            }
        }
        return writer.bytes
    }

    /// Returns a command under its original name; nil if it has that already.
    package func original(of words: Arguments) -> OwnedArguments? {
        guard !originalNames.isEmpty, words.count > 0, let name = originalNames[words[0].text.lowercased()] else {
            return nil
        }
        return OwnedArguments([Array(name.utf8)] + words.arrays.dropFirst())
    }

    private static func pairs(_ reader: inout WireReader) throws(MalformedMessage) -> [String: String] {
        var pairs: [String: String] = [:]
        for _ in 0..<(try reader.count()) {
            let name = try reader.string().text
            pairs[name] = try reader.string().text
        }
        return pairs
    }
}
