// Reads the definitions of several nodes from an archive.

internal import ApusAdmin
internal import ApusArchive
internal import ApusCoordination
internal import ApusProtocol

extension Archive {
    /// Returns the last of these objects that can be read, and warns of the later ones.
    func newestDefinitions(among names: [ObjectName], _ reporter: any Reporter) throws -> Definitions? {
        for name in names.reversed() {
            do { return try read(name).withBytes(Definitions.init) } catch let error as ArchiveError
                where error.badObject != nil
            {
                reporter.note(
                    "Warning: \(error) Some users, settings and indexes may be missing, or older than the keys."
                )
            }
        }
        return nil
    }
}

extension SharedTable {
    init(merging definitions: [Definitions]) throws {
        self.init()
        for file in definitions.map(\.sharedTable) {
            guard let entries = SharedTable(file: file)?.entries else {
                throw ArchiveError("The definitions of the archive are from a newer version of Apus.")
            }
            merge(entries)
        }
    }
}
