// Lets the gateway find the errors of an XREADGROUP on all shards before any of them delivers entries.

internal import ApusKeyspace
package import ApusProtocol

extension Command {
    /// The greatest id but one. The greatest one means the same as `>`.
    fileprivate static let endOfHistory = Array("\(UInt64.max)-\(UInt64.max - 1)".utf8)

    /// Returns a request that fails as this XREADGROUP would. Otherwise it answers at once with an empty list for each
    /// stream, because it reads the consumer's pending entries from their end. It neither creates nor touches the consumer.
    ///
    /// - Returns: nil for other commands, for a single stream, and for a probe.
    package func groupProbe(for arguments: Arguments) -> [[UInt8]]? {
        guard self === StreamCommands.xreadgroup, let layout = KeyLayout(self, arguments), layout.count > 1 else {
            return nil
        }
        var words = arguments.arrays
        for position in layout.first + layout.count..<layout.end
        where arguments[position].isOnly(">") || StreamID(arguments[position]) != nil {
            words[position] = Self.endOfHistory
        }
        return words == arguments.arrays ? nil : words
    }
}

extension Call {
    /// Whether the id at `index` is that of `Command.groupProbe`.
    func isGroupProbe(at index: Int) -> Bool {
        Command.endOfHistory.withBytes { $0.isEqual(to: arguments[index]) } && host.isRouted
    }
}
