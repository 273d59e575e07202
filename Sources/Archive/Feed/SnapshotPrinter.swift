// Prints the RDB files of a snapshot as the first changes of a feed. Each key replaces a former one, so files may repeat.

internal import ApusCommands
internal import ApusFeatures
internal import ApusPersistence
package import ApusProtocol

/// Thread: one at a time. The tool waits while the worker of the scratch node uses it.
package final class SnapshotPrinter: @unchecked Sendable {
    package private(set) var printer: FeedPrinter
    private let wallTime: Int64
    private let isOfCluster: Bool
    private let output: ([UInt8]) throws -> Void
    private var reader: RDBFileReader?

    package init(
        _ printer: FeedPrinter,
        at wallTime: Int64,
        isOfCluster: Bool,
        output: @escaping ([UInt8]) throws -> Void
    ) {
        (self.printer, self.wallTime, self.isOfCluster, self.output) = (printer, wallTime, isOfCluster, output)
        self.printer.beginSnapshot(at: wallTime)
    }

    /// - Parameter piece: nil at the end of a file.
    package func add(_ piece: Bytes?) throws {
        let names = Feature.allStateTypes.flatMap { $0.moduleNames }
        let reader =
            self.reader.take() ?? RDBFileReader(RDBReadingRules(valueTypes: Feature.allValueTypes, moduleNames: names))
        guard let piece else { return try reader.finish() }
        self.reader = reader
        reader.append(piece)
        while let item = try reader.next() {
            switch item {
            case .key(let key): try printer.add(key, at: wallTime)
            case .library(let source):
                printer.add(
                    definition: ["FUNCTION", "LOAD", "REPLACE"].map { Array($0.utf8) } + [source],
                    at: wallTime
                )
            case .moduleData(let saved):
                for type in Feature.allStateTypes where type.moduleNames.contains(saved.name) {
                    // The feed would lack the later changes of a cluster's indexes.
                    for words in try type.commands(creating: saved) where !isOfCluster || words[0].text == "FT.DICTADD"
                    {
                        printer.add(definition: words, at: wallTime)
                    }
                }
            default: continue
            }
        }
        try output(printer.takeOutput())
    }
}
