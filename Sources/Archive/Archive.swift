// Reads and writes the objects of one archive. docs/internals/archive.md describes the whole.

internal import ApusConfiguration
internal import ApusProtocol

package struct Archive: Sendable {
    /// The first object. Its envelope has the id that all others must have, and its content is the first owner.
    static let rootName = "archive"

    package let id: UInt64
    package let firstOwner: String
    package let store: any ObjectStore
    private let envelope: Envelope

    /// Returns nil if the store has no archive.
    ///
    /// - Parameter creator: if set, a missing archive is created for this owner.
    package init?(_ store: any ObjectStore, _ envelope: Envelope, creator: String? = nil) throws {
        (self.store, self.envelope) = (store, envelope)
        var object = try store.get(Self.rootName)
        if object == nil, let creator {
            let new = try Array(creator.utf8).withBytes {
                try envelope.seal($0, named: Self.rootName, archiveID: .random(in: 1 ... .max))
            }
            try store.put(Self.rootName, new, replaces: false)
            object = try store.get(Self.rootName)
        }
        guard let root = try object.map({ try envelope.open($0, named: Self.rootName) }) else { return nil }
        (id, firstOwner) = (root.archiveID, root.content.array.text)
    }

    /// Returns the size of the object.
    @discardableResult
    package func write(_ content: Blob, as name: String) throws -> Int {
        let object = try content.withBytes { try envelope.seal($0, named: name, archiveID: id) }
        try store.put(name, object, replaces: true)
        return object.byteCount
    }

    /// Returns nil if there is no such object.
    package func find(_ name: String) throws -> Blob? {
        guard let (content, archiveID) = try store.get(name).map({ try envelope.open($0, named: name) }) else {
            return nil
        }
        guard archiveID == id else {
            throw ArchiveError("The object \(name) is foreign: it belongs to another archive.", badObject: name)
        }
        return content
    }

    package func read(_ name: ObjectName) throws -> Blob {
        guard let content = try find("\(name)") else {
            throw ArchiveError("The object \(name) is missing.", badObject: "\(name)")
        }
        guard name.range?.count ?? content.byteCount == content.byteCount else {
            throw ArchiveError("The object \(name) is damaged: it has the wrong size.", badObject: "\(name)")
        }
        return content
    }

    /// Visits the objects before a time. The log comes first, because a node uploads it after the notes that it needs.
    package func forEachObject(before end: Int64 = .max, _ visit: (ObjectName) throws -> Void) throws {
        for folder in ["log", "base", "notes", "definitions"] {
            try store.list(folder) { text in
                guard let name = ObjectName(text) else { return true }
                if name.time < end { try visit(name) }
                return name.time < end
            }
        }
    }

    /// Lists the store, and reads the notes.
    ///
    /// - Parameters:
    ///   - isSummary: whether pieces of the log are joined to save memory. Such a catalog has only the times.
    ///   - faults: these objects are left out. Notes that cannot be read are added.
    package func catalog(isSummary: Bool = false, faults: inout [ArchiveError]) throws -> Catalog {
        var timelines: [TimelineID: ArchivedTimeline] = [:]
        let excluded = Set(faults.compactMap { $0.badObject.flatMap(ObjectName.init) })
        try forEachObject { name in
            guard !excluded.contains(name) else { return }
            timelines[name.timeline, default: ArchivedTimeline(name.timeline)].add(name, joins: isSummary)
            guard case .notes = name.kind else { return }
            do { timelines[name.timeline]?.notes += try read(name).withBytes(Note.all) } catch let error as ArchiveError
                where error.badObject != nil
            { faults.append(error) }
        }
        return Catalog(Array(timelines.values))
    }
}
